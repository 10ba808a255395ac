import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { apiPort, controlPlaneGroup, pickControlPlane, serverName } from '../../../../kube/api/cluster.ts'
import { ApiRefusal } from '../../../../kube/api/errors.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { requestText, sendRequest } from '../../../../kube/checks/http.ts'
import { kindOf } from '../../../../kube/checks/namespace.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import { stringsAt } from '../../../../kube/manifest/references.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { kinds, type Lesson } from '../../lessons/checks/lesson.ts'

/** Namespace of the ServiceAccounts in manifests/cluster. */
const namespace = 'rbac'

/** Arguments of `sendRequest` for a request with a token, or with no credentials. */
async function buildRequest(
  run: Run,
  path: string,
  token?: string,
  body?: object,
): Promise<Parameters<typeof sendRequest>> {
  const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) }
  const endpoint = { address: pickControlPlane(run), ca: (await clusterOf(run)).ca }
  const content = body && { body: [Buffer.from(JSON.stringify(body))] }
  const url = `https://${serverName}:${apiPort}${path}`
  return [body ? 'POST' : 'GET', url, { ...endpoint, ...content, headers, limitMs: 120_000, run }]
}

const requestApi = async (...request: Parameters<typeof buildRequest>) =>
  requestText(...(await buildRequest(...request)))

async function tokenOf(run: Run, name: string): Promise<string> {
  const [reader, account] = [await clusterOf(run), { ...kindOf('ServiceAccount'), namespace, name }]
  expect((await reader.get(account)) !== undefined, `there is no ServiceAccount ${namespace}/${name}`, 'Run up.')
  return (await reader.createToken(account, 600)).token
}

export const pipeline: Lesson = {
  id: 'S4-02',
  title: 'A request passes authentication, authorization, admission and validation',
  async look(sandbox) {
    const { run } = sandbox
    const [nobody, viewer] = await Promise.all([tokenOf(run, 'nobody'), tokenOf(run, 'viewer')])
    const pods = `/api/v1/namespaces/${namespace}/pods`
    const requests = [
      ['no credentials', pods, undefined, [401, 403]],
      ['an invalid token', pods, 'false', [401]],
      ['no rights', pods, nobody, [403]],
      ['viewer', pods, viewer, [200]],
      ['/api/v1', '/api/v1', nobody, [200]],
    ] as const
    const statuses = requests.map(async ([who, path, token, expected]) => {
      const { status } = await requestApi(run, path, token)
      expect((expected as readonly number[]).includes(status), `${who}: ${status}, not ${expected.join(' or ')}`)
      return `${who} ${status}`
    })
    return [
      (await Promise.all(statuses)).join(', '),
      await checkAdmission(sandbox),
      await checkNoInsecurePort(run),
    ].join('; ')
  },
}

/** Both pods are dry runs. */
async function checkAdmission(sandbox: Sandbox): Promise<string> {
  const podWith = (containerPort: number) => ({
    ...kinds.pod,
    metadata: { namespace: sandbox.namespace, name: 'example' },
    spec: sandbox.podTemplate('example', ['serve'], { container: { ports: [{ containerPort }] } }).spec,
  })
  const [account] = stringsAt(await sandbox.writer.dryRun(podWith(80)), 'spec.serviceAccountName')
  expect(account === 'default', `admission gave a pod the ServiceAccount ${account}`)
  const refusal = await sandbox.writer.dryRunCreate(podWith(70_000)).catch((error: unknown) => error)
  expect(refusal instanceof ApiRefusal && refusal.status === 422, `a pod with port 70000: ${refusal ?? 'accepted'}`)
  return `admission adds the ServiceAccount; port 70000: 422 for ${refusal.fields.join(', ')}`
}

async function checkNoInsecurePort(run: Run): Promise<string> {
  for (const host of run.lab.groups.get(controlPlaneGroup) ?? []) {
    const sockets = await outputOf(run, host, `ss -Hltnp | awk '/"kube-apiserver"/ { print $4 }'`)
    const ports = [...new Set(sockets.match(/\d+$/gm))].join(', ')
    expect(ports === String(apiPort), `the API server of ${host} listens on ${ports || 'no port'}`)
  }
  return `only port ${apiPort} is open`
}

export const watch: Lesson = {
  id: 'S4-04',
  title: 'A watch reports each change on one open connection',
  async look(sandbox) {
    const { run, writer } = sandbox
    const token = await tokenOf(run, 'viewer')
    await sandbox.create(kindOf('RoleBinding'), 'viewer', {
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'view' },
      subjects: [{ kind: 'ServiceAccount', namespace, name: 'viewer' }],
    })
    const path = `/api/v1/namespaces/${sandbox.namespace}/configmaps?fieldSelector=metadata.name%3Dwatched`
    let version = ''
    await sandbox.until('permission to watch', async () => {
      const { status, text } = await requestApi(run, path, token)
      if (status !== 200) return `a list request returned ${status}`
      version = JSON.parse(text).metadata.resourceVersion
      return true
    })
    const stream = await sendRequest(
      ...(await buildRequest(run, `${path}&watch=true&resourceVersion=${version}`, token)),
    )
    let text = ''
    try {
      expect(stream.statusCode === 200, `the watch request returned ${stream.statusCode}`)
      await sandbox.create(kinds.configMap, 'watched', { data: { step: '1' } })
      await writer.patch(sandbox.ref(kinds.configMap, 'watched'), { data: { step: '2' } })
      await writer.delete(sandbox.ref(kinds.configMap, 'watched'))
      for await (const chunk of stream) {
        text += chunk
        if (/"DELETED".*\n/.test(text)) break
      }
    } finally {
      stream.destroy()
    }
    const events = text.split('\n').flatMap(line => (line ? [JSON.parse(line)] : []))
    const summary = events.map(({ type, object }) => `${type} step=${object.data?.step}`).join(', ')
    expect(summary === 'ADDED step=1, MODIFIED step=2, DELETED step=2', summary || 'no event')
    return summary
  },
}

const actions = {
  'list pods': { namespace, verb: 'list', resource: 'pods' },
  'read Secrets': { namespace, verb: 'get', resource: 'secrets' },
  'create Deployments': { namespace, verb: 'create', group: 'apps', resource: 'deployments' },
  'bind roles': { namespace, verb: 'create', group: 'rbac.authorization.k8s.io', resource: 'rolebindings' },
  'list pods of kube-system': { namespace: 'kube-system', verb: 'list', resource: 'pods' },
  'delete nodes': { verb: 'delete', resource: 'nodes' },
}

const expectedRights: Readonly<Record<string, readonly (keyof typeof actions)[]>> = {
  nobody: [],
  viewer: ['list pods'],
  editor: ['list pods', 'read Secrets', 'create Deployments'],
  admin: ['list pods', 'read Secrets', 'create Deployments', 'bind roles'],
}

/** `allowed` has what each account may do, in the order of `actions`. */
export function checkRights(allowed: Readonly<Record<string, readonly string[]>>): string {
  const wrong = Object.entries(expectedRights).flatMap(([account, expected]) => {
    const granted = allowed[account] ?? []
    return [
      ...expected.filter(action => !granted.includes(action)).map(action => `${account} cannot ${action}`),
      ...granted.filter(action => !expected.some(each => each === action)).map(action => `${account} can ${action}`),
    ]
  })
  expect(
    wrong.length === 0,
    wrong.join('; '),
    'Compare the bindings: kubectl get rolebindings,clusterrolebindings -A -o wide',
  )
  const rows = Object.entries(allowed).map(([account, granted]) => `${account}: ${granted.join(', ') || 'nothing'}`)
  return `${rows.join('; ')}; none has rights in kube-system or on nodes`
}

/** Uses SelfSubjectAccessReviews, as `kubectl auth can-i` does. */
export const rbac: Check = {
  id: 'S4-27',
  title: 'RBAC gives each role its rights, and no others',
  async look(run) {
    const allowed: Record<string, readonly string[]> = {}
    for (const account of Object.keys(expectedRights)) {
      const token = await tokenOf(run, account)
      const reviews = Object.entries(actions).map(async ([action, resourceAttributes]) => {
        const path = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews'
        const { status, text } = await requestApi(run, path, token, { spec: { resourceAttributes } })
        expect(status === 201, `the access review for ${account} returned ${status}: ${text}`)
        return JSON.parse(text).status.allowed ? [action] : []
      })
      allowed[account] = (await Promise.all(reviews)).flat()
    }
    return checkRights(allowed)
  },
}
