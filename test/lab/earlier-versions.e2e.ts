/**
 * A lab of release 0.10.0, with a claim and a LoadBalancer, keeps its versions under this release, and is then upgraded
 * minor by minor to the default. Needs root and a clone with its history, and builds the versions.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { beforeAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { write } from '../../engine/testing/files.ts'
import { componentVersionsOf, versions } from '../../kube/versions.ts'
import { compile, minor } from '../support/control-plane/upgrade-lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { checkOut, runPlaybookOf } from '../support/release.ts'
import { changedIds } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const hosts = { cp: { groups: ['control-plane', 'workers', 'storage', 'registry'], memory: '4G', cpus: 1 } }
const lab = useNewLab({ name: 'earlier', inventory: { hosts, apps: { web: './web' } } })
const port = 18080

const [metadata, labels] = [{ name: 'web' }, { app: 'web' }]
const container = {
  name: 'web',
  image: 'web',
  ports: [{ containerPort: 8080 }],
  volumeMounts: [{ name: 'data', mountPath: '/data' }],
}
const pod = { containers: [container], volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'web' } }] }
const objects = [
  {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata,
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '10Mi' } } },
  },
  {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata,
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
  },
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { type: 'LoadBalancer', selector: labels, ports: [{ name: 'http', port, targetPort: 8080 }] },
  },
]

/** The node's address, and the one that MetalLB has given. */
async function listAddresses(): Promise<readonly string[]> {
  const node = await lab.kubectl("get node cp -o 'jsonpath={.status.addresses[0].address}'")
  const balanced = await lab.kubectl("get service web -o 'jsonpath={.status.loadBalancer.ingress[*].ip}'")
  return [node.trim(), balanced.trim()]
}

const readNote = (address?: string): Promise<string> =>
  fetch(`http://${address}:${port}/note`, { headers: { connection: 'close' }, signal: AbortSignal.timeout(10_000) })
    .then(response => response.text())
    .catch(String)

let addresses: readonly string[]

async function expectLab(kubernetes: string, flannel: string): Promise<void> {
  const info = '{.status.nodeInfo.kubeletVersion} {.status.nodeInfo.containerRuntimeVersion}'
  expect(await lab.kubectl(`get node cp -o 'jsonpath=${info}'`)).toBe(`v${kubernetes} containerd://2.3.7`)
  const { etcd, coredns } = componentVersionsOf(kubernetes)
  const images = await lab.kubectl("get pods -A -o 'jsonpath={.items[*].spec.containers[*].image}'")
  for (const image of [`kube-proxy:v${kubernetes}`, `etcd:${etcd}-0`, `coredns:v${coredns}`, `flannel:v${flannel}`])
    expect(images).toContain(image)
  expect(await listAddresses()).toEqual(addresses)
  for (const address of addresses) await expect.poll(() => readNote(address), { timeout: minutes(2) }).toBe('kept')
  expect(atob(await lab.kubectl("get secret note -o 'jsonpath={.data.word}'"))).toBe('kept')
  expect(changedIds(await lab.succeed('up')), 'changes of a second up').toEqual([])
}

beforeAll(() => compile(minor).then(() => compile(versions.kubernetes.version)), firstUp)

step(
  '0.10.0 builds the lab, and it gets data',
  async () => {
    const release = join(lab.folder, 'release')
    if (!existsSync(release)) await checkOut('42c413bf', release)
    write(
      join(lab.folder, 'web/Dockerfile'),
      'FROM python:3.13-slim\nSTOPSIGNAL SIGINT\nCMD ["python", "-m", "http.server", "-d", "/data", "8080"]\n',
    )
    write(join(lab.folder, 'web/web.yaml'), objects.map(object => stringify(object)).join('---\n'))
    expect((await runPlaybookOf(release, 'up', ['-yi', lab.inventory], lab.env)).exit).toBe(0)
    await lab.kubectl("exec deployment/web -- sh -c 'printf kept >/data/note'")
    await lab.kubectl('delete secret note --ignore-not-found')
    await lab.kubectl('create secret generic note --from-literal word=kept')
    addresses = await listAddresses()
    // On a single host, the MetalLB of 0.10.0 does not announce its address.
    expect(await readNote(addresses[0])).toBe('kept')
  },
  firstUp,
)

step('up keeps its versions and addresses, and loses no request', async () => {
  const notes = new Set<string>()
  let isDone = false
  const up = lab.succeed('up').finally(() => {
    isDone = true
  })
  const client = async () => {
    while (!isDone) await Promise.all([readNote(addresses[0]).then(note => notes.add(note)), setTimeout(200)])
  }
  await Promise.all([up, client()])
  expect.soft([...notes], 'responses during up').toEqual(['kept'])
  expect.soft(await lab.kubectl("get service web -o 'jsonpath={.spec.externalIPs}'")).toBe('')
  await expectLab('1.36.8', '0.28.10')
})

step('the default version is refused, because it is two minors ahead', async () => {
  await lab.extend({ vars: { kubernetes: { version: versions.kubernetes.version } } })
  expect((await lab.up('--check')).end?.failure?.code).toBe('minor-skipped')
})

for (const version of [minor, versions.kubernetes.version])
  step(`the upgrade to ${version} keeps the data and the addresses`, async () => {
    await lab.extend({ vars: { kubernetes: { version } } })
    await lab.succeed('up', '--yes')
    await expectLab(version, versions.flannel.version)
  })
