// Lists the pinned programs that have a later version, or writes one. For maintainers; needs Go and its module proxy.
//   node scripts/pins.ts
//   node scripts/pins.ts runc 1.5.3
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { areDownloadsOff } from '../engine/connection/downloads-setting.ts'
import { minorOf, officialImages, versions } from '../kube/versions.ts'
import { nameOf, pinsFile, readPins, releaseOf } from '../mirror/releases/catalog.ts'
import { locateRelease } from '../mirror/releases/locate.ts'

/** The programs of the mirror, with their folders in mirror/go. etcd and CoreDNS follow kubeadm's choice. */
const programs = {
  kubernetes: { module: 'k8s.io/kubernetes', folder: `kubernetes-${versions.kubernetes.version}` },
  containerd: { module: 'github.com/containerd/containerd/v2', folder: 'containerd' },
  runc: { module: 'github.com/opencontainers/runc', folder: 'runc' },
  cniPlugins: { module: 'github.com/containernetworking/plugins', folder: 'cni-plugins' },
  flannel: { module: 'github.com/flannel-io/flannel', folder: 'flannel' },
  crictl: { module: 'sigs.k8s.io/cri-tools', folder: 'cri-tools' },
}
type Program = keyof typeof programs

/** The modules behind `officialImages`. They are only listed, because a new version may need other manifests. */
const imageModules: Readonly<Record<string, string>> = {
  ingress: 'github.com/traefik/traefik/v3',
  metrics: 'sigs.k8s.io/metrics-server',
  'load-balancers/controller': 'go.universe.tf/metallb',
  'flux/source-controller': 'github.com/fluxcd/source-controller',
  'flux/kustomize-controller': 'github.com/fluxcd/kustomize-controller',
  'monitoring/kube-state-metrics': 'k8s.io/kube-state-metrics/v2',
  'monitoring/node-exporter': 'github.com/prometheus/node_exporter',
}

/** These compile quickly only with the library versions of the default Kubernetes. */
const sharingModules = [
  ...['coredns', 'cri-tools', 'flannel'].map(name => `mirror/go/${name}`),
  ...['metrics', 'policies', 'small-ingress', 'volumes'].map(name => `images/${name}`),
]

const at = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url))
const isProgram = (name: string): name is Program => Object.hasOwn(programs, name)
const isVersion = (text: string): boolean => /^\d+\.\d+\.\d+$/.test(text)
const isLater = (one: string, other: string): boolean => one.localeCompare(other, 'en', { numeric: true }) > 0
const versionOf = (name: Program): string => versions[name].version
const edit = (file: string, change: (text: string) => string): void =>
  writeFileSync(file, change(readFileSync(file, 'utf8')))

const go = (cwd: string, ...args: readonly string[]): string =>
  execFileSync('go', args, {
    cwd,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, GOTOOLCHAIN: 'local' },
  })

function listOutdated(): void {
  const pins = [
    ...Object.keys(programs)
      .filter(isProgram)
      .map(name => [name, programs[name].module, versionOf(name)] as const),
    ...Object.entries(imageModules).map(
      ([path, module]) => [`images/${path}`, module, officialImages[path]?.split(':v')[1] ?? ''] as const,
    ),
  ]
  for (const [name, module, pinned] of pins) {
    const offered = go(tmpdir(), 'list', '-e', '-m', '-versions', '-f', '{{join .Versions " "}}', module)
      .split(/\s/)
      .map(tag => tag.slice(1))
      .filter(isVersion)
    const later = offered.filter(version => isLater(version, pinned))
    const patch = later.findLast(version => minorOf(version) === minorOf(pinned))
    const newest = [...new Set([patch ?? [], later.at(-1) ?? []].flat())].join(' or ')
    const verdict = offered.length === 0 ? 'unknown: the module proxy lists no version' : newest
    if (verdict) console.log(`${name.padEnd(38)} ${pinned.padEnd(8)} -> ${verdict}`)
  }
}

async function bump(name: Program, version: string): Promise<void> {
  const previous = versionOf(name)
  if (!isLater(version, previous)) throw new Error(`${name} is at ${previous} already.`)
  if (name === 'kubernetes' && minorOf(version) !== minorOf(previous))
    throw new Error('A new minor of Kubernetes needs more than its pins: see ARCHITECTURE.md.')
  const release = releaseOf(name, version)
  const located = areDownloadsOff() ? undefined : await locateRelease(release, undefined, AbortSignal.timeout(60_000))

  const from = at(`mirror/go/${programs[name].folder}`)
  // Existing labs keep their Kubernetes, so its earlier folder stays.
  const to = name === 'kubernetes' ? at(`mirror/go/kubernetes-${version}`) : from
  writeModule(name, version, from, to)
  if (name === 'kubernetes') shareLibraries(from, to)
  writeVersion(name, version)
  if (located) {
    const pin = { checksum: located.checksum, from: release.checksumUrl ?? release.url }
    writeFileSync(pinsFile, `${JSON.stringify({ ...readPins(), [nameOf(release)]: pin }, undefined, 2)}\n`)
  } else console.log("Downloads are off, so the makers' checksum is not pinned in mirror/releases/checksums.json.")
  console.log(
    `${name} ${previous} -> ${version}. Check its end of support in kube/versions.ts, then: npx andamio mirror`,
  )
}

/** Works on a copy, so that a version that cannot be resolved changes nothing. */
function writeModule(name: Program, version: string, from: string, to: string): void {
  const copy = mkdtempSync(join(tmpdir(), 'andamio-pin-'))
  const asLibrary = (kubernetes: string): string => kubernetes.replace(/^1/, ' v0')
  try {
    cpSync(from, copy, { recursive: true })
    if (name === 'kubernetes')
      edit(join(copy, 'go.mod'), text =>
        text.replace(/^\tk8s\.io\/.*/gm, line => line.replace(asLibrary(versionOf(name)), asLibrary(version))),
      )
    go(copy, 'mod', 'edit', `-require=${programs[name].module}@v${version}`)
    go(copy, 'mod', 'tidy')
    for (const file of ['go.mod', 'go.sum']) cpSync(join(copy, file), join(to, file))
  } finally {
    rmSync(copy, { recursive: true })
  }
}

function readRequirements(folder: string): ReadonlyMap<string, string> {
  const required: { Path: string; Version: string }[] = JSON.parse(go(folder, 'mod', 'edit', '-json')).Require
  return new Map(required.map(({ Path, Version }) => [Path, Version]))
}

function shareLibraries(from: string, to: string): void {
  const [before, after] = [readRequirements(from), readRequirements(to)]
  for (const folder of sharingModules.map(at)) {
    const shared = [...readRequirements(folder)].filter(
      ([path, version]) => before.get(path) === version && after.has(path),
    )
    go(folder, 'mod', 'edit', '-fmt', ...shared.map(([path]) => `-require=${path}@${after.get(path)}`))
    go(folder, 'mod', 'tidy')
  }
}

function writeVersion(name: Program, version: string): void {
  const previous = versionOf(name)
  edit(at('kube/versions.ts'), text => text.replace(new RegExp(`(?<=${name}: {\\s+version: ')[^']+`), version))
  if (name === 'kubernetes')
    edit(at('kube/versions.ts'), text => text.replace(`'${previous}']`, `'${previous}', '${version}']`))
  edit(at('providers/local/pristine-lab.json'), text => text.replaceAll(`"${previous}-1`, `"${version}-1`))
}

const [name, version = ''] = process.argv.slice(2)
try {
  if (name === undefined) listOutdated()
  else if (isProgram(name) && isVersion(version)) await bump(name, version)
  else throw new Error(`Usage: node scripts/pins.ts [${Object.keys(programs).join('|')} X.Y.Z]`)
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
}
