/** The real Traefik, with the arguments and rights that the system `ingress` gives it. */
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { RoleView } from '../../../engine/play/roles/role.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import { absent, present } from '../../../engine/resource/resource.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { objectOf, service, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import { checkApps } from '../../../lab/apps/deploy/report.ts'
import { manifestObjects } from '../../../roles/manifests/role.ts'
import type { Cluster } from './cluster.ts'

/** In the test's network namespace, all of 10.0.0.0/8 is local. */
export const podAddress = '10.244.0.9'

/** A Service that leads to a port of that address. */
export const backend = (name: string, port: number, namespace = 'default'): readonly AnyObject[] => [
  { ...withMetadata(service(name), { namespace }), spec: { ports: [{ port: 80 }] } },
  objectOf('discovery.k8s.io/v1', 'EndpointSlice', name, {
    metadata: { name, namespace, labels: { 'kubernetes.io/service-name': name } },
    addressType: 'IPv4',
    endpoints: [{ addresses: [podAddress], conditions: { ready: true, serving: true } }],
    ports: [{ port }],
  }),
]

const containerOf = (view: RoleView) =>
  valuesAt(
    manifestObjects(view).find(({ kind }) => kind === 'DaemonSet'),
    'spec.template.spec.containers',
  )[0]

export async function startTraefik({ api, controlPlane }: Cluster, view: RoleView): Promise<ChildProcess> {
  const config = parse(readFileSync(controlPlane.kubeconfig, 'utf8'))
  config.users[0].user = { token: (await api.createToken({ namespace: 'ingress', name: 'traefik' }, 3600)).token }
  const KUBECONFIG = join(controlPlane.folder, 'traefik.conf')
  writeFileSync(KUBECONFIG, stringify(config))
  const args = stringsAt(containerOf(view), 'args').filter(arg => !arg.includes('providers.file'))
  // The root of its container is read-only.
  const hasTmp = stringsAt(containerOf(view), 'volumeMounts.mountPath').includes('/tmp')
  return spawn('traefik', [...args, '--log.level=FATAL'], {
    env: { PATH: process.env.PATH, KUBECONFIG, TMPDIR: hasTmp ? controlPlane.folder : '/proc' },
    stdio: 'inherit',
  })
}

/** What `up` prints about the apps, after a request to each address. */
export async function printAddresses({ api, controlPlane }: Cluster, view: RoleView, isDirect = true) {
  const printed = { info: '', warning: '', best: '' }
  async function connectToNode(_: string, hostPort: number) {
    const port = valuesAt(containerOf(view), 'ports').find(each => fieldAt(each, ['hostPort']) === hostPort)
    return connect(Number(fieldAt(port, ['containerPort'])), '127.0.0.1')
  }
  await checkApps().perform(
    partialRun({
      options: {},
      stateFolder: controlPlane.folder,
      lab: { apps: {}, hosts: [], vars: {}, settings: {}, groups: new Map([['workers', ['worker1']]]) },
      hosts: {
        found: new Map([['worker1', { is: 'running' }]]),
        api: async () => present({ reader: api }),
        readOn: async () => absent,
      },
      results: { counts: new Map([['cluster', { changed: 1 }]]) },
      view: () => view,
      ports: {
        connect: connectToNode,
        tunnel: () => Promise.reject(new Error('Without kube-proxy, no cluster IP answers')),
        isDirect: async () => isDirect,
        addressOf: () => '10.55.0.12',
      },
      emit(event) {
        if (event.type === 'notice')
          printed[event.entry?.kind === 'summary' ? 'best' : event.level] += `${event.text}\n`
      },
    }),
  )
  return printed
}
