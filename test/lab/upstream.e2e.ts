/**
 * The small lab with `source: upstream`, in a campus network. Stand-ins with their own keys and CA run under upstream's
 * names, and this machine and the hosts reach them only through a proxy with a password. The key of Kubernetes has expired.
 * Needs root. Arguments: `--release trixie`; `--poor-line` for 400 ms a round trip and one request in ten failing.
 */
import assert from 'node:assert'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, beforeAll, expect } from 'vitest'
import type { DebianRelease } from '../../engine/provider/apt-sources.ts'
import type { Json } from '../../engine/report/events.ts'
import { redact } from '../../engine/shell/redact.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { addressIn, readRecord, switchAddressIndex } from '../../engine/state/subnet.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFileWithParents } from '../../kube/images/buildah.ts'
import { images, imagesOf } from '../../kube/versions.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { changedIds, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import { type Campus, passwords, privateRegistry, startCampus } from '../support/second-upstream/campus.ts'
import { goImage } from '../support/second-upstream/docker-hub.ts'
import { newestKubernetes } from '../support/second-upstream/second-upstream.ts'
import { step } from '../support/step.ts'

suiteNeeds('tinyproxy')

const { release, 'poor-line': hasPoorLine } = parseArgs({
  options: { release: { type: 'string', default: 'bookworm' }, 'poor-line': { type: 'boolean', default: false } },
}).values
const hosts = { ...smallHosts, nfs: { groups: ['storage', 'registry', 'builder'], memory: '1536M', cpus: 1 } }
const lab = useNewLab({ name: 'upstream', inventory: { hosts, source: 'upstream', local: { release } } })
let campus: Campus

/** One image downloads a file while it is built, and the kubelet needs a login for the other. */
const download = 'http://deb.debian.org/debian/dists/trixie/InRelease'
const app = {
  Dockerfile: `FROM ${goImage} AS download
RUN /usr/lib/apt/apt-helper download-file ${download} /tmp/file
FROM ${images.pause}
COPY --from=download /tmp/file /file
`,
  'app.yaml': `apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers:
        - { name: built, image: web }
        - { name: private, image: "${images.pause.replace('registry.k8s.io', privateRegistry)}" }
`,
}

beforeAll(async () => {
  await buildMirror({ cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal })
  const { provider } = await scratchLab({
    name: lab.name,
    stateFolder: lab.stateFolder,
    hosts,
    release: release as DebianRelease,
  })
  await convergePlan({ ...provider.create(), hosts: new Map() }, 'shared-first')
  const subnet = readRecord(join(lab.stateFolder, 'network.json'))?.subnet
  assert(subnet !== undefined, 'the lab has a network')
  campus = await startCampus({
    lab: lab.name,
    folder: join(lab.folder, 'campus'),
    addresses: [addressIn(subnet, switchAddressIndex), addressIn(subnet, switchAddressIndex + 1)],
    cacheFolder: cacheFolder(),
    release,
    hasExpiredKey: true,
    hasPoorLine,
  })
  for (const [name, text] of Object.entries(app)) await writeFileWithParents(join(lab.folder, 'web', name), text)
  await lab.extend({ apps: { web: './web' }, vars: { upstream: campus.variables } })
}, firstUp)
afterAll(() => campus?.end())

/** Runs a command, and looks for the passwords, in any encoding, in all that it reports. */
async function run(command: string, exit: number, env: NodeJS.ProcessEnv = {}): Promise<PlaybookResult> {
  const [playbook = '', ...args] = command.split(' ')
  const reports = playbook === 'up' ? ['exec-log', 'html', 'junit'] : []
  const flags = ['--inventory', lab.inventory, ...reports.flatMap(name => [`--${name}`, join(lab.folder, name)])]
  const result = await runPlaybook(
    playbook,
    [...flags, ...args],
    { ...lab.env, ...campus.env, ...env },
    campus.withoutDns,
  )
  expect(result.exit, `exit status of ${command}`).toBe(exit)
  const files = await Promise.all(reports.map(name => readFile(join(lab.folder, name), 'utf8')))
  const output = [result.stderr, ...result.events.map(event => JSON.stringify(event)), ...files].join('\n')
  expect(redact(output, Object.values(passwords))).toBe(output)
  return result
}

step('before the lab: up names what this machine lacks, and creates no host', async () => {
  const faults = {
    HTTPS_PROXY: { https_proxy: '' },
    'HTTP 407': { https_proxy: campus.env.https_proxy?.replace(/ana:.*@/, '') },
    NODE_EXTRA_CA_CERTS: { NODE_EXTRA_CA_CERTS: '' },
  }
  for (const [words, env] of Object.entries(faults))
    expect(JSON.stringify((await run('up --yes', 70, env)).end?.failure)).toContain(words)
  expect(await readdir(lab.stateFolder)).not.toContain('hosts')
})

let predicted: readonly string[] = []
step('before the lab: doctor and the plan name the newest patches', async () => {
  const { stderr } = await run('doctor', 0)
  for (const name of ['containerd.io 2.3.6', imagesOf('upstream').flannel, privateRegistry])
    expect(stderr).toContain(name)
  expect(stderr).not.toContain('Cannot')
  const check = await run('up --check --diff', 2)
  expect(packagesOf(check, 'worker1').get('kubelet'), 'version of the kubelet').toEqual(newestKubernetes)
  predicted = changedIds(check)
})

let first: PlaybookResult
step(
  'up and verify pass',
  async () => {
    first = await run('up --yes --diff', 0)
    figure('up from a second upstream', first.seconds / 60, { atMost: 15 }, 'min')
    const failed = (await campus.requests()).filter(line => line.includes(' 503 ')).length
    figure('requests that failed', failed, hasPoorLine ? { atLeast: 10 } : { atMost: 0 }, '')
    await run('verify', 0)
  },
  firstUp,
)

step('a built lab changes nothing, and asks upstream nothing', async () => {
  const before = await campus.listProxied()
  await run('up --check', 0)
  expect(changedIds(await run('up', 0))).toEqual([])
  expect(await campus.listProxied()).toEqual([...before, 'GET http://proxy-check.invalid/'])
})

step('the hosts have used the proxy, the mirror and the login, as predicted', async () => {
  const script = `dpkg-query -W -f='\${Package} \${Version}\n' containerd.io kubelet kubernetes-cni`
  for (const host of ['cp', 'worker1'])
    expect((await lab.on(host, script)).trim().split('\n'), `packages on ${host}`).toEqual([
      'containerd.io 2.3.6-1~debian.12~bookworm',
      `kubelet ${newestKubernetes}-1.1`,
      'kubernetes-cni 1.9.1-1.1',
    ])
  const requested = (await campus.requests()).join('\n')
  for (const wanted of [
    /^pkgs\.k8s\.io .*kubelet_.*\.deb$/m,
    /^download\.docker\.com .*containerd\.io_.*\.deb$/m,
    RegExp(`^public .*/v2/kube-apiserver/manifests/v${newestKubernetes}`, 'm'),
    /^private .*flannel-io\/flannel\/blobs\/.* 200 .*containerd/m,
    /^private .*library\/golang\/blobs\/.* 200 .*Buildah/m,
    /^private .*pause\/manifests\/.* 200 .*containerd/m,
  ])
    expect.soft(requested).toMatch(wanted)
  // If a registry mirror fails, its clients turn to the public registry.
  if (!hasPoorLine) expect.soft(requested).not.toMatch(/^public .*(flannel|golang)/m)
  expect.soft(await campus.listProxied()).toContain(`GET ${download}`)
  expect.soft(await readdir(lab.stateFolder)).not.toContain('mirror')
  expect.soft(changedIds(first), 'actual and predicted changes').toEqual(predicted)
})

step("up warns of the hosts' outdated password", async () => {
  await writeFile(join(lab.folder, 'campus/proxy-password'), 'of-last-term')
  expect((await run('up --limit nfs --only base', 0)).stderr).toContain('The proxy refuses the login of nfs')
})

step('away from the campus, up removes the passwords from the hosts without a network', async () => {
  // The login of the lab's own registry stays.
  const findLogins = `own=$(grep Authorization /etc/containerd/certs.d/registry.lab.internal/hosts.toml)
grep -rasE '${passwords.proxy}|"auth"|Authorization = ' /etc/apt /etc/andamio /etc/containerd /.docker | grep -avF "\${own:?}" | cut -d: -f1 || :`
  expect(await lab.on('worker1', findLogins)).toContain('upstream.env')
  await campus.end()
  await lab.extend({ apps: { web: './web' }, vars: { upstream: { ...campus.variables, proxy: null, registries: {} } } })
  await run('up --diff', 0)
  expect((await lab.on('worker1', findLogins)).trim()).toBe('')
})

/** Returns the packages that a run installs, or would install, on a host. */
function packagesOf({ events }: PlaybookResult, host: string): ReadonlyMap<string, Json> {
  const changes = events.flatMap(event =>
    event.type === 'resource.end' && event.host === host && event.kind === 'apt-packages' ? event.changes : [],
  )
  return new Map(changes.map(({ attribute, after }) => [attribute, after]))
}
