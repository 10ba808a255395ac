// @ts-nocheck: the project's types are Node's, and this runs in a browser.
// The dashboard: workloads, pods, events and logs of a namespace, from the Kubernetes API with the viewer's token.
// Everything from the cluster is inserted as a text node. The address is #workloads/NAMESPACE/POD.
const refreshSeconds = 10
const maxEvents = 50
const logLines = 500

const byId = id => document.getElementById(id)
function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties)
  created.append(...children)
  return created
}

const invalidToken = 'The token has expired or is not valid.'
class Unauthorized extends Error {}

async function read(path) {
  const headers = { authorization: `Bearer ${sessionStorage.token}` }
  const response = await fetch(`cluster/${path}`, { headers, signal: AbortSignal.timeout(20_000) })
  const body = await response.text()
  if (response.status === 401) throw new Unauthorized(invalidToken)
  if (!response.ok) throw new Error(body.startsWith('{') ? JSON.parse(body).message : body)
  return body
}

const list = async path => JSON.parse(await read(path)).items

function age(time) {
  const seconds = Math.max(0, (Date.now() - new Date(time)) / 1000)
  const [unit, length] = [['d', 86_400], ['h', 3600], ['min', 60]].find(([, length]) => seconds >= 2 * length) ?? ['s', 1]
  return `${Math.floor(seconds / length)} ${unit}`
}

const status = (text, isGood) => element('span', { className: isGood ? '' : 'bad' }, text)
const replicas = (ready = 0, desired = 0) => status(`${ready} of ${desired} ready`, ready >= desired)

function jobStatus({ status: { conditions = [] } }) {
  const end = conditions.find(({ type, status }) => status === 'True' && ['Complete', 'Failed', 'Suspended'].includes(type))
  return status(end?.type ?? 'Running', end?.type !== 'Failed')
}

const workloadKinds = [
  ['Deployment', 'apps', ({ spec, status }) => replicas(status.readyReplicas, spec.replicas)],
  ['StatefulSet', 'apps', ({ spec, status }) => replicas(status.readyReplicas, spec.replicas)],
  ['DaemonSet', 'apps', ({ status }) => replicas(status.numberReady, status.desiredNumberScheduled)],
  ['CronJob', 'batch', ({ spec }) => (spec.suspend ? 'Suspended' : spec.schedule)],
  ['Job', 'batch', jobStatus],
]

async function listWorkloads(namespace) {
  const lists = workloadKinds.map(async ([kind, group, statusOf]) => {
    const items = await list(`apis/${group}/v1/namespaces/${namespace}/${kind.toLowerCase()}s`)
    return items.map(item => {
      const { containers } = (item.spec.jobTemplate ?? item).spec.template.spec
      const images = containers.map(({ image }) => image).join(', ')
      return [item.metadata.name, kind, statusOf(item), images, age(item.metadata.creationTimestamp)]
    })
  })
  return (await Promise.all(lists)).flat()
}

const containerStatuses = ({ status }) => [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]

function podStatus(pod) {
  const { phase, reason, conditions = [] } = pod.status
  if (pod.metadata.deletionTimestamp) return status('Terminating', true)
  if (phase === 'Succeeded') return status('Completed', true)
  if (conditions.some(({ type, status }) => type === 'Ready' && status === 'True')) return status('Running', true)
  const failing = containerStatuses(pod)
    .map(({ state }) => state.waiting?.reason ?? (state.terminated?.exitCode ? state.terminated.reason : undefined))
    .find(Boolean)
  return status(reason ?? failing ?? (phase === 'Running' ? 'Not ready' : phase), false)
}

function podRow(pod, selected) {
  const { namespace, name, creationTimestamp } = pod.metadata
  const link = element('a', { href: `#workloads/${namespace}/${name}`, title: 'Show its log', ariaCurrent: String(name === selected) }, name)
  const restarts = containerStatuses(pod).reduce((sum, { restartCount }) => sum + restartCount, 0)
  return [link, podStatus(pod), restarts, pod.spec.nodeName ?? '–', age(creationTimestamp)]
}

const timeOf = event => event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp

function eventRow(event) {
  const { involvedObject: { kind = '', name = '' }, type, reason = '', message = '' } = event
  const count = event.series?.count ?? event.count
  const why = element('span', { className: type === 'Warning' ? 'warn' : '' }, reason)
  return [`${kind} ${name}`, why, count > 1 ? `${message} (${count} times)` : message, age(timeOf(event))]
}

function showTable(id, headings, rows) {
  const row = (tag, cells) => element('tr', {}, ...cells.map(cell => element(tag, {}, cell)))
  const table = element('table', {}, row('th', headings), ...rows.map(cells => row('td', cells)))
  replace(byId(id), rows.length > 0 ? table : element('p', { className: 'soft' }, 'None.'))
}

/** Leaves equal content alone, so that a refresh keeps selected text and open menus. */
function replace(parent, ...children) {
  const isSame = children.length === parent.childNodes.length && children.every((child, i) => child.isEqualNode(parent.childNodes[i]))
  if (!isSame) parent.replaceChildren(...children)
}

function showOptions(id, names, selected) {
  replace(byId(id), ...names.map(name => new Option(name)))
  byId(id).value = selected
}

async function readLog({ metadata: { namespace, name, annotations }, spec }, isNew) {
  const containers = [...spec.containers, ...(spec.initContainers ?? [])].map(({ name }) => name)
  const chosen = isNew ? annotations?.['kubectl.kubernetes.io/default-container'] : byId('container').value
  const container = containers.includes(chosen) ? chosen : containers[0]
  const previous = !isNew && byId('previous').checked
  const query = new URLSearchParams({ container, previous, tailLines: logLines })
  // A container that has not started has no log; the API says why.
  const text = await read(`api/v1/namespaces/${namespace}/pods/${name}/log?${query}`).catch(({ message }) => message)
  return { containers, container, previous, text: text || 'The log is empty.' }
}

function showLog(podName, log, isNew) {
  const view = byId('log')
  const isAtEnd = view.scrollHeight - view.scrollTop - view.clientHeight < 20
  byId('log-pod').textContent = podName
  byId('previous').checked = log?.previous
  showOptions('container', log?.containers ?? [], log?.container)
  replace(view, new Text(log?.text ?? 'This pod does not exist.'))
  if (isNew || isAtEnd) view.scrollTop = view.scrollHeight
  if (isNew) byId('log-section').scrollIntoView({ block: 'nearest' })
}

function describeExpiry(token) {
  try {
    const { exp } = JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')))
    return `Read-only, until ${new Date(exp * 1000).toLocaleTimeString([], { timeStyle: 'short' })}`
  } catch {
    return 'Read-only'
  }
}

/** The address whose content is on the page. */
let shownAddress

/** Returns a function that shows what was read. */
async function readCluster(address) {
  const [, given, podName] = address.split('/').map(encodeURIComponent)
  const namespace = given || 'default'
  const isNew = address !== shownAddress
  const [namespaces, workloads, pods, events] = await Promise.all([
    list('api/v1/namespaces'),
    listWorkloads(namespace),
    list(`api/v1/namespaces/${namespace}/pods`),
    list(`api/v1/namespaces/${namespace}/events`),
  ])
  const pod = pods.find(({ metadata }) => metadata.name === podName)
  const log = pod && (await readLog(pod, isNew))
  const newest = events.sort((a, b) => new Date(timeOf(b)) - new Date(timeOf(a))).slice(0, maxEvents)
  return () => {
    byId('cluster').hidden = false
    byId('expiry').textContent = describeExpiry(sessionStorage.token)
    showOptions('namespace', namespaces.map(({ metadata }) => metadata.name), namespace)
    showTable('workload-table', ['Name', 'Kind', 'Status', 'Images', 'Age'], workloads)
    showTable('pod-table', ['Name', 'Status', 'Restarts', 'Node', 'Age'], pods.map(pod => podRow(pod, podName)))
    showTable('event-table', ['Object', 'Reason', 'Message', 'Age'], newest.map(eventRow))
    byId('log-section').hidden = !podName
    if (podName) showLog(podName, log, isNew)
    shownAddress = address
  }
}

function showError(message = '') {
  byId('error').textContent = message
  byId('error').hidden = message === ''
}

/** Only the newest refresh shows its result. */
let newestRefresh = 0
let isReading = false

async function refresh() {
  const thisRefresh = ++newestRefresh
  const isOpen = location.hash.startsWith('#workloads')
  byId('dashboard').hidden = !isOpen
  byId('overview').hidden = isOpen
  byId('to-workloads').ariaCurrent = String(isOpen)
  byId('to-overview').ariaCurrent = String(!isOpen)
  byId('sign-in').hidden = Boolean(sessionStorage.token)
  isReading = isOpen && Boolean(sessionStorage.token)
  if (!isReading) return
  const result = await readCluster(location.hash).catch(error => error)
  if (thisRefresh !== newestRefresh) return
  isReading = false
  if (result instanceof Unauthorized) return signOut(result.message)
  if (result instanceof Error) {
    // The form stays available: the token may be one without the viewer's rights.
    byId('sign-in').hidden = !byId('cluster').hidden
    return showError(`Cannot read the cluster: ${result.message}`)
  }
  showError()
  result()
}

/** For the pages of the log search and of Alertmanager, which send no header. */
function setCookie(token) {
  // biome-ignore lint/suspicious/noDocumentCookie: older browsers have no Cookie Store.
  document.cookie = `__Host-token=${token}; Path=/; Secure; SameSite=Strict${token ? '' : '; Max-Age=0'}`
}

/** Set if the log search has sent the browser here for a token. The redirect has kept its query, in the fragment. */
const logSearch = location.search === '?logs' && `logs/select/vmui/${location.hash}`

function signOut(reason) {
  sessionStorage.removeItem('token')
  setCookie('')
  shownAddress = undefined
  byId('cluster').hidden = true
  for (const id of ['workload-table', 'pod-table', 'event-table', 'log']) byId(id).replaceChildren()
  showError(reason)
  refresh()
}

byId('sign-in').addEventListener('submit', event => {
  event.preventDefault()
  // A terminal may have broken the line.
  const token = byId('token').value.replace(/\s/g, '')
  byId('token').value = ''
  if (!/^[\x21-\x7e]+$/.test(token)) return signOut('This is not a token.')
  sessionStorage.token = token
  setCookie(token)
  if (logSearch) return location.replace(logSearch)
  refresh()
})
byId('sign-out').addEventListener('click', () => signOut())
byId('namespace').addEventListener('change', ({ target }) => { location.hash = `workloads/${target.value}` })
for (const id of ['container', 'previous']) byId(id).addEventListener('change', refresh)
addEventListener('hashchange', refresh)
setInterval(() => document.hidden || isReading || refresh(), refreshSeconds * 1000)
if (logSearch) {
  history.replaceState(null, '', './#workloads')
  signOut(sessionStorage.token && invalidToken)
} else refresh()
