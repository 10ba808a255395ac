/** What a student gets for work by hand, on a real API server: warnings of unserved objects, and kubectl's shortcut. */
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { openCa } from '../../engine/pki/authority.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { partialRun } from '../../engine/play/testing/partial-run.ts'
import { present } from '../../engine/resource/resource.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { parseAdminConf, serverName } from '../../kube/api/cluster.ts'
import { KubectlSettings } from '../../kube/kubectl-settings.ts'
import { claim, ingress, objectOf } from '../../kube/manifest/testing/objects.ts'
import { findUnserved } from '../../lab/apps/deploy/unserved.ts'
import { rememberConnection, tryShortcut } from '../../lab/commands/kubectl/shortcut.ts'
import { begin, controlPlane, end, root, runKubernetes, session } from '../support/api/stage.ts'
import { step } from '../support/step.ts'

beforeAll(() => begin())
afterAll(end)

const patient = { timeout: 60_000 }
const kubectl = (line: string) =>
  runKubernetes('kubectl', ['--kubeconfig', controlPlane.kubeconfig, ...line.split(' ')])
const listWarnings = async () =>
  (await findUnserved(partialRun({ lab: labOf(['cp']), hosts: { api: async () => present(session) } }))).map(
    ({ part, next }) => `${part}: ${/`(.*?)`/.exec(next)?.[1] ?? next}`,
  )

step('each object without its add-on gets the line to add', async () => {
  await expect.poll(() => kubectl('get namespaces'), patient).toContain('default')
  expect(await listWarnings()).toEqual([])
  const policy = objectOf('networking.k8s.io/v1', 'NetworkPolicy', 'deny', { spec: { podSelector: {} } })
  for (const object of [
    policy,
    claim('data', { storageClassName: 'own' }),
    claim('by-hand', { storageClassName: '' }),
    ingress('web', { spec: { ingressClassName: 'nginx' } }),
  ])
    await session.writer.apply(object)
  await kubectl('create deployment web --image web')
  await kubectl('autoscale deployment web --max 3')
  await kubectl('expose deployment web --type LoadBalancer --port 80')
  expect(await listWarnings()).toEqual([
    'NetworkPolicy default/deny: policies: { installed: true }',
    'PersistentVolumeClaim default/data: volumes: { installed: true }',
    'Ingress default/web: ingress: { installed: true }',
    'HorizontalPodAutoscaler default/web: metrics: { installed: true }',
    'Service default/web: service-lb: { installed: true }',
  ])
})

step('a wrong class gets the right one', async () => {
  await session.writer.apply(
    objectOf('networking.k8s.io/v1', 'IngressClass', 'traefik', { spec: { controller: 'own.test/a' } }),
  )
  expect(await listWarnings()).toContain('Ingress default/web: Set its ingressClassName to traefik')
})

step("a student's own controllers end the warnings", async () => {
  await kubectl('patch deployment web --patch {"spec":{"template":{"spec":{"hostNetwork":true}}}}')
  await kubectl('create clusterrole own --verb list,patch --resource networkpolicies,ingresses,services/status')
  await kubectl('create clusterrolebinding own --clusterrole own --serviceaccount default:default')
  await session.writer.apply(objectOf('storage.k8s.io/v1', 'StorageClass', 'own', { provisioner: 'own.test/disks' }))
  const spec = { group: 'metrics.k8s.io', version: 'v1beta1', groupPriorityMinimum: 100, versionPriority: 100 }
  await session.writer.apply(objectOf('apiregistration.k8s.io/v1', 'APIService', 'v1beta1.metrics.k8s.io', { spec }))
  await expect.poll(listWarnings, patient).toEqual([])
})

step('source ranges that a NodePort bypasses are named', async () => {
  const ports = [{ port: 32001, nodePort: 32001 }]
  const spec = { type: 'LoadBalancer', ports, loadBalancerSourceRanges: ['192.0.2.0/24'] }
  await session.writer.apply(objectOf('v1', 'Service', 'closed', { spec }))
  expect(await listWarnings()).toEqual([expect.stringMatching(/^Service default\/closed: Delete the Service/)])
})

test('kubectl deletes in the chosen namespace, and takes no shortcut to another cluster or inventory', async () => {
  vi.stubEnv('XDG_STATE_HOME', root)
  const inventory = join(root, 'lab.yaml')
  writeFileSync(inventory, 'lab: lab\n')
  const api = { ...parseAdminConf(controlPlane.adminConf), host: '127.0.0.1', servername: serverName }
  const call = {
    api,
    program: controlPlane.program('kubectl'),
    settings: new KubectlSettings('lab', stateFolder('lab')),
    args: [],
    asked: {},
  }
  const andamio = (line: string) => tryShortcut({ inventory, rest: line.split(' ') })
  await rememberConnection(inventory, call)
  for (const line of [
    'create namespace dev',
    'create cm notes',
    'config set-context --current --namespace=dev',
    'create cm notes',
    'delete cm notes',
  ])
    expect(await andamio(line), line).toBe(0)
  expect(await kubectl('get cm -A --no-headers --field-selector metadata.name=notes')).toMatch(/^default .*\n$/)

  appendFileSync(inventory, '# edited\n')
  expect(await andamio('version')).toBeUndefined()
  await rememberConnection(inventory, { ...call, api: { ...api, ca: (await openCa(root, 'other')).certificate } })
  expect(await andamio('version')).toBeUndefined()
})
