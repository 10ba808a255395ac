// @ts-nocheck: the project's types are Node's, and this runs in a browser.
// The overview: alerts, control plane, nodes and systems, from Prometheus.
const everySeconds = 30
const hour = 3600
const lab = document.title

/** Questions for Prometheus, each with the labels that tell its answers apart. */
const now = {
  ready: ['node', 'kube_node_status_condition{condition="Ready", status="true"}'],
  disk: ['node', 'max by (node) (1 - node_filesystem_avail_bytes / node_filesystem_size_bytes)'],
  pods: ['namespace pod', 'kube_pod_info'],
  phases: ['namespace pod', 'kube_pod_status_phase == 1'],
  podsReady: ['namespace pod', 'kube_pod_status_ready{condition="true"}'],
  waits: ['namespace pod', 'kube_pod_container_status_waiting_reason == 1'],
  restarts: ['namespace pod', 'sum by (namespace, pod) (kube_pod_container_status_restarts_total)'],
  exporters: ['node', 'up{job="control-plane"}'],
  components: ['node component', 'control_plane_up'],
  etcdHasLeader: ['node', 'etcd_server_has_leader'],
  etcdIsLeader: ['node', 'etcd_server_is_leader'],
  etcdSize: ['node', 'etcd_mvcc_db_total_size_in_bytes'],
  podMemory: ['namespace pod', 'sum by (namespace, pod) (pod_memory_working_set_bytes)'],
}
const lastHour = {
  nodeCpu: ['node', '1 - avg by (node) (rate(node_cpu_seconds_total{mode="idle"}[2m]))'],
  nodeMemory: ['node', '1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes'],
  apiRequests: ['node', 'node:apiserver_requests:rate'],
  requests: ['namespace', 'namespace:requests:rate'],
  errors: ['namespace', 'namespace:errors:ratio'],
  queue: ['namespace', 'namespace:queue:length'],
  cpu: ['namespace', 'sum by (namespace) (rate(pod_cpu_usage_seconds_total[2m]))'],
  memory: ['namespace', 'sum by (namespace) (pod_memory_working_set_bytes)'],
}

const ask = async (path, question) => {
  const answer = await fetch(`prometheus/api/v1/${path}?${new URLSearchParams(question)}`, { signal: AbortSignal.timeout(20_000) })
  if (!answer.ok) throw new Error(`${path}: ${answer.status}`)
  return (await answer.json()).data
}

/** Answers by the values of those labels: all labels of a series, and its last value as a number. */
async function askAll(questions, path, time) {
  const asked = Object.entries(questions).map(async ([name, [labels, query]]) => {
    const { result } = await ask(path, { query, ...time })
    const key = metric => labels.split(' ').map(label => metric[label]).join(' ')
    return [name, new Map(result.map(({ metric, value, values }) => [key(metric), {
      ...metric,
      value: Number((value ?? values.at(-1))[1]),
      values: values?.map(([at, number]) => [at, Number(number)]),
    }]))]
  })
  return Object.fromEntries(await Promise.all(asked))
}

const safe = text => String(text).replace(/[&<>"]/g, sign => `&#${sign.charCodeAt()};`)
const percent = value => (value === undefined ? '–' : `${Math.round(value * 100)} %`)
const short = value => (value >= 100 ? Math.round(value) : Number(value.toPrecision(2)))
const bytes = value => (value >= 1e9 ? `${(value / 1e9).toFixed(1)} GB` : `${Math.ceil(value / 1e6)} MB`)

/** A small graph of the last hour, from 0 to `top`. A gap in the figures is a gap in the line. */
function graph(series, end, top = Math.max(...series.map(([, value]) => value)) * 1.1 || 1) {
  const point = ([at, value]) => `${(100 - ((end - at) / hour) * 100).toFixed(1)} ${(24 - (Math.min(value, top) / top) * 22).toFixed(1)}`
  const parts = []
  for (const [index, one] of series.entries()) {
    if (index === 0 || one[0] - series[index - 1][0] > 90) parts.push([])
    parts.at(-1).push(point(one))
  }
  const line = parts.map(points => `M${points.join('L')}`).join('')
  const area = parts.map(points => `M${points[0].split(' ')[0]} 24L${points.join('L')}L${points.at(-1).split(' ')[0]} 24Z`).join('')
  return `<svg viewBox="0 0 100 24" preserveAspectRatio="none" aria-hidden="true"><path class="area" d="${area}"/><path d="${line}"/></svg>`
}

const figure = (of, found, words, end, isBad = () => false) =>
  found
    ? `<div class="figure" data-of="${of}"><b class="${isBad(found.value) ? 'bad' : ''}">${words(found.value)}</b>${graph(found.values, end)}</div>`
    : `<div class="figure none soft" data-of="${of}">–</div>`

function nodeCard({ node, value }, { disk, nodeCpu, nodeMemory }, end) {
  const isUp = value === 1
  const line = (name, found) => `<div class="gauge"><span class="soft">${name}</span>${found ? graph(found.values, end, 1) : '<span></span>'}<b>${percent(found?.value)}</b></div>`
  const full = disk.get(node)?.value
  return `<section class="node ${isUp ? '' : 'down'}">
    <h3>${safe(node)} <span class="${isUp ? 'soft' : 'bad'}">${isUp ? 'ready' : 'not ready'}</span></h3>
    ${line('CPU', nodeCpu.get(node))}${line('Memory', nodeMemory.get(node))}
    <div class="gauge"><span class="soft">Disk</span><div class="bar"><i class="${full > 0.9 ? 'full' : ''}" style="width: ${(full ?? 0) * 100}%"></i></div><b>${percent(full)}</b></div>
  </section>`
}

const componentNames = { etcd: 'etcd', 'kube-apiserver': 'API server', 'kube-controller-manager': 'Controller manager', 'kube-scheduler': 'Scheduler' }

function componentState(node, component, { components, etcdHasLeader, etcdIsLeader, etcdSize }) {
  const up = components.get(`${node} ${component}`)?.value
  if (up !== 1) return { words: up === 0 ? 'down' : 'unknown', good: false }
  if (component !== 'etcd' || !etcdSize.has(node)) return { words: 'healthy', good: true }
  if (etcdHasLeader.get(node)?.value === 0) return { words: 'no leader', good: false }
  return { words: `${etcdIsLeader.get(node)?.value === 1 ? 'leader' : 'follower'}, ${bytes(etcdSize.get(node).value)}`, good: true }
}

function controlPlaneCard({ node, value }, figures, end) {
  const states = Object.entries(componentNames).map(([component, name]) => ({ name, ...componentState(node, component, figures) }))
  const lines = states.map(({ name, words, good }) => `<div class="component"><span class="soft">${name}</span><span class="${good ? '' : 'bad'}">${words}</span></div>`)
  const requests = figures.apiRequests.get(node)
  return `<section class="node ${states.every(({ good }) => good) ? '' : 'down'}">
    <h3>${safe(node)} ${value === 1 ? '' : '<span class="bad">no answer</span>'}</h3>
    <div class="components">${lines.join('')}</div>
    ${requests ? `<div class="gauge rate"><span class="soft">Requests</span>${graph(requests.values, end)}<b>${short(requests.value)} /s</b></div>` : ''}
  </section>`
}

/** The state of a pod in a word, and whether it is as it should be. */
function podState(key, { phases, podsReady, waits }) {
  const phase = phases.get(key)?.phase ?? 'Unknown'
  if (phase === 'Succeeded') return { words: 'finished', good: true }
  if (podsReady.get(key)?.value === 1) return { words: 'ready', good: true }
  return { words: waits.get(key)?.reason ?? (phase === 'Running' ? 'not ready' : phase), good: false }
}

function systemRow(namespace, pods, figures, end, isOpen) {
  const counted = pods.filter(({ state }) => state.words !== 'finished')
  const ready = counted.filter(({ state }) => state.good).length
  const of = name => figures[name].get(namespace)
  // Without a range, the log search shows only the last five minutes.
  const logs = pod => `logs/select/vmui/#/?g0.relative_time=last_7_days&query=${encodeURIComponent(`{kubernetes.pod_name="${pod}"}`)}`
  const lines = pods.map(({ pod, node, state, restarts, memory }) => `<tr>
    <td><a href="${safe(logs(pod))}" title="Logs of ${safe(pod)}">${safe(pod)}</a></td>
    <td class="${state.good ? 'soft' : 'bad'}">${safe(state.words)}</td><td class="wide">${safe(node ?? '–')}</td>
    <td class="number">${restarts}</td><td class="number wide">${memory ? bytes(memory) : '–'}</td></tr>`)
  return `<details data-name="${safe(namespace)}" ${isOpen ? 'open' : ''}><summary class="row">
    <span class="name">${safe(namespace)}</span>
    <span class="ready ${ready < counted.length ? 'bad' : ''}">${ready} of ${counted.length}</span>
    ${figure('Requests', of('requests'), value => `${short(value)} /s`, end)}
    ${figure('Errors', of('errors'), percent, end, value => value > 0.01)}
    ${figure('Queue', of('queue'), short, end)}
    ${figure('CPU', of('cpu'), value => value.toFixed(2), end)}
    ${figure('Memory', of('memory'), bytes, end)}
    </summary><table class="pods"><tr><th>Pod</th><th>State</th><th class="wide">Node</th><th class="number">Restarts</th><th class="number wide">Memory</th></tr>${lines.join('')}</table></details>`
}

const since = time => {
  const minutes = Math.round((Date.now() - new Date(time)) / 60_000)
  return minutes < 1 ? 'just now' : minutes < 120 ? `for ${minutes} min` : `for ${Math.round(minutes / 60)} h`
}
const alertLine = ({ labels, annotations, activeAt }) =>
  `<div class="alert ${safe(labels.severity)}"><span>${safe(annotations.summary ?? labels.alertname)}</span><time>${since(activeAt)}</time></div>`

const put = (id, html) => { document.getElementById(id).innerHTML = html }
function say(mood, words) {
  const state = document.getElementById('state')
  state.className = mood
  state.textContent = words
  document.title = `${mood === 'bad' ? '✕ ' : ''}${lab}`
}

let lastAnswer
async function refresh() {
  const end = Math.floor(Date.now() / 60_000) * 60
  const answers = await Promise.all([
    ask('alerts', {}),
    askAll(now, 'query', {}),
    askAll(lastHour, 'query_range', { start: end - hour, end, step: 60 }),
  ]).catch(error => {
    const from = lastAnswer ? ` These metrics are from ${lastAnswer.toLocaleTimeString()}.` : ''
    say('bad', `Prometheus does not answer (${error.message}).${from}`)
  })
  if (!answers) return
  const [{ alerts }, is, was] = answers
  show(alerts.filter(({ state }) => state === 'firing'), { ...is, ...was }, end)
  lastAnswer = new Date()
}

const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`

function show(alerts, figures, end) {
  const byNamespace = Map.groupBy(figures.pods.values(), ({ namespace }) => namespace)
  const byNode = found => [...found.values()].sort((one, other) => one.node.localeCompare(other.node))
  const nodes = byNode(figures.ready)
  const down = nodes.filter(({ value }) => value !== 1).length
  const problems = Math.max(alerts.length, down)
  if (nodes.length === 0 && problems === 0) say('bad', 'There are no metrics of the cluster yet.')
  else if (problems === 0) say('good', `Everything works: ${counted(nodes.length, 'node')}, ${counted(figures.pods.size, 'pod')}.`)
  else say('bad', problems === 1 ? 'There is a problem.' : `There are ${problems} problems.`)
  put('alerts', alerts.sort((one, other) => one.labels.severity.localeCompare(other.labels.severity)).map(alertLine).join(''))
  put('control-plane', byNode(figures.exporters).map(host => controlPlaneCard(host, figures, end)).join(''))
  put('nodes', nodes.map(node => nodeCard(node, figures, end)).join(''))

  const wasOpen = new Map([...document.querySelectorAll('details')].map(one => [one.dataset.name, one.open]))
  const systems = [...byNamespace].map(([namespace, found]) => {
    const pods = found.map(({ pod, node }) => {
      const key = `${namespace} ${pod}`
      const [restarts, memory] = [figures.restarts.get(key)?.value ?? 0, figures.podMemory.get(key)?.value]
      return { pod, node, state: podState(key, figures), restarts, memory }
    })
    pods.sort((one, other) => one.state.good - other.state.good || one.pod.localeCompare(other.pod))
    return { namespace, pods, isBad: pods.some(({ state }) => !state.good) }
  })
  systems.sort((one, other) => other.isBad - one.isBad || one.namespace.localeCompare(other.namespace))
  put('systems', systems.map(({ namespace, pods, isBad }) =>
    systemRow(namespace, pods, figures, end, wasOpen.get(namespace) ?? isBad)).join(''))
}

refresh()
setInterval(() => document.hidden || refresh(), everySeconds * 1000)
document.addEventListener('visibilitychange', () => document.hidden || refresh())
