/** Renders docs/performance.md: a summary of the newest results in bench/results, with their method. */
import { writeFile } from 'node:fs/promises'
import { type ContenderName, contenders } from './peers/contenders.ts'
import { uploaders } from './peers/large-upload.ts'
import { scenarios } from './peers/scenarios.ts'
import {
  loadAllResults,
  median,
  medianCpuSeconds,
  medianSeconds,
  minRounds,
  type Results,
  roundsOf,
  type Sample,
  type ScenarioResult,
} from './results.ts'

export async function writePerformancePage(): Promise<void> {
  await writeFile(new URL('../docs/performance.md', import.meta.url), performancePage(await loadAllResults()))
}

/** `all` is ordered newest first. A section without results is left out. */
export function performancePage(all: readonly Results[]): string {
  const rows = newestRows(all)
  const sections = [
    nativeSection(rows.filter(({ kind }) => kind === 'native')),
    userModeSection(rows.filter(({ kind }) => kind === 'user-mode')),
    uploadSection(rows.find(({ kind }) => kind === 'upload')),
    folderSection(all),
    firstUpSection(all),
    downloadsSection(all),
    newLabSection(all),
    labSection(all),
    commandsSection(all),
    checkpointSection(all),
    rebuildSection(all),
    dryRunSection(all),
    manifestsSection(all),
    scaleSection(all),
    rows[0] && methodSection(rows[0].results),
  ]
  return `# Performance
<!-- Generated from bench/results by npm run bench, bench:lab and bench:scale. -->
andamio reads the whole state of a host in one round trip. So it gains most where little has to change, and least where
apt or the network does the work.

${sections.filter(Boolean).join('\n\n')}
`
}

interface Row extends ScenarioResult {
  readonly kind: 'native' | 'user-mode' | 'upload'
  readonly results: Results
}

/** For each scenario, the newest result with enough rounds, if there is one. */
function newestRows(all: readonly Results[]): readonly Row[] {
  return Object.entries(scenarios).flatMap(([name, cell]) => {
    const kind = 'measure' in cell ? 'upload' : 'native' in cell && cell.native ? 'native' : 'user-mode'
    const found = all.flatMap(results =>
      results.cells.filter(measured => measured.cell === name).map((measured): Row => ({ ...measured, kind, results })),
    )
    return found.find(row => roundsOf(row) >= minRounds) ?? found[0] ?? []
  })
}

function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const rule = head.map((_, column) => (column === 0 ? '---' : '--:'))
  return [head, rule, ...rows].map(row => `| ${row.join(' | ')} |`).join('\n')
}

function timeOf(runs: readonly Sample[], ours: readonly Sample[] | undefined): string {
  const seconds = medianSeconds(runs)
  const time = `${seconds.toFixed(seconds < 10 ? 2 : seconds < 100 ? 1 : 0)} s`
  return runs === ours ? `**${time}**` : `${time} (${(seconds / medianSeconds(ours)).toFixed(1)}×)`
}

const columns: Readonly<Record<string, readonly ContenderName[]>> = {
  andamio: ['andamio-installed', 'andamio-node'],
  'by `npx zx`': ['andamio'],
  'bare `ssh`': ['limit', 'limit-blank'],
  pyinfra: ['pyinfra'],
  Mitogen: ['mitogen'],
  Ansible: ['ansible'],
}

function comparison(rows: readonly Row[]): string {
  const measured = Object.entries(columns).filter(([, names]) =>
    rows.some(row => names.some(name => row.samples[name])),
  )
  const lines = rows.map(({ title, samples }) => {
    const runs = measured.map(([, names]) => names.map(name => samples[name]).find(Boolean))
    return [title, ...runs.map(each => (each ? timeOf(each, runs.find(Boolean)) : ''))]
  })
  return `${table(['', ...measured.map(([heading]) => heading)], lines)}\n\n${conditionsOf(rows)}`
}

function conditionsOf(rows: readonly Row[]): string {
  const distinct = (values: readonly (string | number)[]) => [...new Set(values)].join(' or ')
  const loadNote = rows
    .filter(row => otherLoad(row) > 0.1)
    .map(
      row =>
        `\nDuring "${row.title}", other programs used ${Math.round(100 * otherLoad(row))} % of the CPUs, so read only the ratios.`,
    )
    .join('')
  return `Medians of ${distinct(rows.map(roundsOf))} rounds, ${distinct(rows.map(({ results }) => results.date))}, on ${distinct(rows.map(row => row.processors ?? row.results.machine.processors))}; in brackets, relative to the bold time.${loadNote}`
}

/** The share of this machine's CPUs that other programs used. */
function otherLoad({ samples, results }: Pick<Row, 'samples' | 'results'>): number {
  const runs = Object.values(samples).flat()
  const total = (of: (run: Sample) => number) => runs.reduce((sum, run) => sum + of(run), 0)
  return total(run => run.othersCpuSeconds ?? 0) / total(run => run.seconds) / results.machine.count
}

function nativeSection(rows: readonly Row[]): string | undefined {
  if (rows.length === 0) return undefined
  return `## Hosts of native speed
${comparison(rows)}

The hosts are Debian containers with systemd and sshd on the operator's machine, without network delay. *Converged* means
that nothing has to change. The five roles set up nginx, Docker, PostgreSQL, a node exporter and SSH hardening;
[bench/roles](../bench/roles) has them for each tool. The mesh is that of [From Ansible](guides/from-ansible.md), which takes
Ansible [five tasks](../bench/mesh/work.yaml). \`npm run bench -- --native\` repeats this table.`
}

function userModeSection(rows: readonly Row[]): string | undefined {
  if (rows.length === 0) return undefined
  return `## Slow hosts
The hosts of \`provider: local\` run User Mode Linux, which takes about 20 ms to start a process. That favours andamio,
which starts few: do not expect these ratios on real servers. netem delays the round trips. \`npm run bench\` takes hours.

${comparison(rows)}`
}

function uploadSection(row: Row | undefined): string | undefined {
  if (!row) return undefined
  const lines = Object.entries(uploaders).map(([name, { label, settings }]) => [
    `${label}: ${settings}`,
    timeOf(row.samples[name] ?? [], row.samples['andamio-upload']),
  ])
  return `## ${row.title}\n${table(['', 'time'], lines)}\n\n${conditionsOf([row])}`
}

function firstUpSection(all: readonly Results[]): string | undefined {
  const { first, date, machine } = all.find(results => results.first) ?? {}
  if (!first) return undefined
  const lines = [
    ['the first `up`, which compiles the mirror', `${Math.round(first.seconds / 60)} min`],
    ...(first.mirrorCpuSeconds ? [['CPU time until the mirror is built', `${first.mirrorCpuSeconds} s`]] : []),
  ]
  // The time left is shown in whole minutes, so the last ones would only measure the rounding.
  const ratios = first.timeLeft?.flatMap(({ shown, minutes }) => (minutes >= 2 ? shown / minutes : [])) ?? []
  if (ratios.length > 0)
    lines.push([
      'accuracy of the time estimate: shown / actual, from 20 % until the last 2 minutes',
      `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`,
    ])
  return `## The first lab
The default lab, from empty caches: \`npm run bench:first-up\`, one run, ${date}, on ${machine?.processors}.

${table(['', ''], lines)}`
}

function downloadsSection(all: readonly Results[]): string | undefined {
  const found = all.find(results => results.firstWithDownloads && results.firstForQemu)
  if (!found) return undefined
  const [uml, qemu] = [found.firstWithDownloads, found.firstForQemu].map(first => first?.mirrorCpuSeconds)
  return `With downloads, the mirror takes ${uml} CPU seconds, or ${qemu} for QEMU hosts, which need no compiled kernel. A server on loopback stood in for the makers', and the trial boot was emulated: the time with a real network and KVM has not been measured. One run each, as a new user without Go: \`--downloads\` and \`--qemu\`, ${found.date}, on ${found.machine.processors}.`
}

/** The newest results that include this scenario, and its entry. */
function findCell(all: readonly Results[], name: string) {
  return all.flatMap(results => results.cells.filter(({ cell }) => cell === name).map(cell => ({ results, cell })))[0]
}

function newLabSection(all: readonly Results[]): string | undefined {
  const found = findCell(all, 'other-kernel')
  if (!found) return undefined
  const { title, samples } = found.cell
  const [other, pinned] = [samples.other, samples.pinned].map(runs => Math.round(medianCpuSeconds(runs)))
  return `${title} takes ${other} CPU seconds, and ${pinned} on the pinned kernel. ${samples.other?.length === 1 ? 'One pair' : `Medians of ${samples.other?.length} pairs`}: \`npx tsx bench/new-lab.ts\`, ${found.results.date}.`
}

function labSection(all: readonly Results[]): string | undefined {
  const { labs, date, machine } = all.find(results => results.labs) ?? {}
  const lab = labs?.at(-1)
  if (!lab) return undefined
  const lines = [
    ['`up` with a finished mirror', `${(lab.up / 60).toFixed(1)} min`],
    ['peak memory of `up`', `${Math.round(lab.memory)} MiB`],
    ['`up --check`, median', `${lab.check.toFixed(1)} s`],
  ]
  return `## A local lab
Five User Mode Linux hosts with Kubernetes: \`npm run bench:lab\`, ${date}, on ${machine?.processors}.

${table(['', ''], lines)}`
}

/** The scenarios whose names begin with `prefix` are measured by `bench/SCRIPT.ts`. */
const commandBenchmarks = [
  { prefix: 'day-', script: 'day', subject: 'the default lab' },
  { prefix: 'everyday-', script: 'everyday', subject: 'a lab of three hosts' },
  { prefix: 'rootless-', script: 'rootless', subject: "an ordinary user's lab of one host" },
  { prefix: 'kubectl-', script: 'kubectl', subject: 'the inventory `practice`, without npx or an installed kubectl' },
  { prefix: 'steps-', script: 'steps', subject: 'hosts of native speed' },
  { prefix: 'help-', script: 'help', subject: 'no lab, without npx' },
]

function commandsSection(all: readonly Results[]): string | undefined {
  const names = new Set(all.flatMap(({ cells }) => cells.map(({ cell }) => cell)))
  const lines = commandBenchmarks.flatMap(({ prefix, script, subject }) => {
    const found = [...names].filter(name => name.startsWith(prefix)).flatMap(name => findCell(all, name) ?? [])
    return found.map(({ results, cell: { title, samples, processors = results.machine.processors } }) => {
      const runs = samples.andamio ?? []
      return [`${title} (${subject})`, timeOf(runs, runs), runs.length, `\`${script}\``, processors, results.date]
    })
  })
  if (lines.length === 0) return undefined
  return `## Everyday commands
${table(['', 'median', 'runs', 'benchmark', 'CPU', 'date'], lines)}

A benchmark is a file \`bench/NAME.ts\`, whose first lines say how to run it. Single runs vary by a fifth. Most of a
converged run is the start of processes on the hosts. After a changed flag, the API is back in 30 s; \`up\` then waits
until the kubelet reports the new pod as Ready. Each such run starts with a restarted kubelet. Within two minutes of
another outage, the back-off of its watches adds up to a minute.`
}

function folderSection(all: readonly Results[]): string | undefined {
  const names = ['1000-first', '10000-first', '1000-converged', '10000-converged']
  const found = names.flatMap(name => findCell(all, `folder-${name}`) ?? [])
  if (!found[0]) return undefined
  const { cell, results } = found[0]
  const lines = found.map(({ cell: { title, samples } }) => [
    title,
    ...[samples.andamio, samples.rsync].map(runs => `${medianSeconds(runs).toFixed(1)} s`),
  ])
  return `## Large folders
${table(['', 'andamio', '`rsync -a --delete`'], lines)}

Files of 2 KiB, 100 in a directory, to one host of native speed. andamio hashes every file, and flushes those that it writes; rsync compares sizes and times. Medians of ${roundsOf(cell)} rounds: \`npx tsx bench/folder.ts\`, ${results.date}, on ${cell.processors ?? results.machine.processors}.`
}

function checkpointSection(all: readonly Results[]): string | undefined {
  const found = findCell(all, 'checkpoint-revert')
  if (!found) return undefined
  const { title, samples } = found.cell
  const [revert, up] = [samples.revert, samples.up].map(runs => Math.round(medianSeconds(runs)))
  return `## Checkpoints
${title} takes ${revert} s until the client is served, and \`up\` after \`stop\` ${up} s. Medians of 3 pairs: \`npx tsx bench/checkpoint.ts\`, ${found.results.date}, on ${found.cell.processors ?? found.results.machine.processors}.`
}

function rebuildSection(all: readonly Results[]): string | undefined {
  const found = findCell(all, 'rebuild')
  if (!found) return undefined
  const { title, samples } = found.cell
  const [user, root] = [samples.user, samples.root].map(runs => medianSeconds(runs).toFixed(1))
  return `## Image builds
${title} takes ${user} s as an ordinary user, and ${root} s as root. Medians of ${roundsOf(found.cell)} pairs: \`npx tsx bench/rebuild.ts\`, ${found.results.date}, on ${found.cell.processors ?? found.results.machine.processors}.`
}

function dryRunSection(all: readonly Results[]): string | undefined {
  const found = findCell(all, 'dry-run')
  if (!found) return undefined
  const { title, samples } = found.cell
  const times = Object.values(samples).map(runs => timeOf(runs, samples.local))
  return `## Dry runs
${table(['', ...Object.keys(samples)], [[title, ...times]])}

Medians of ${roundsOf(found.cell)} rounds, with an empty cache: \`npx tsx bench/dry-run.ts\`, ${found.results.date}, on ${found.cell.processors ?? found.results.machine.processors}.`
}

function manifestsSection(all: readonly Results[]): string | undefined {
  const isInSection = ({ cell }: ScenarioResult) => cell.startsWith('manifests-')
  const results = all.find(({ cells }) => cells.some(isInSection))
  const measured = results?.cells.filter(isInSection) ?? []
  const [first] = measured
  if (!results || !first) return undefined
  const lines = measured.map(({ cell, samples }) => [
    `${cell.replace('manifests-', '')} run`,
    ...['andamio', 'kubectl', 'andamio-5000'].map(name => timeOf(samples[name] ?? [], samples.andamio)),
  ])
  const load = otherLoad({ ...first, results })
  const loadNote =
    load > 0.1 ? `\nOther programs used ${Math.round(100 * load)} % of the CPUs, so read only the ratios.` : ''
  return `## Manifests
${table(['', 'andamio, 500 objects', '`kubectl apply --server-side`, 500', 'andamio, 5,000'], lines)}

Medians of ${first.samples.andamio?.length} alternating rounds, and one run with 5,000: \`npx tsx bench/manifests.ts\`, ${results.date}, on ${first.processors ?? results.machine.processors}.${loadNote}

Each run reads the files (ServiceAccounts, ConfigMaps, Secrets, Services and Deployments), and applies them to a real API
server and etcd on loopback, without fsync. No controller runs, so nothing is waited for. kubectl's time includes its start.
andamio's includes reading the objects back and the search for objects to prune, but neither the start of Node nor a login.`
}

function scaleSection(all: readonly Results[]): string | undefined {
  const { scale, date } = all.find(results => results.scale) ?? {}
  if (!scale) return undefined
  const lines = scale.runs.map(({ hosts, seconds, cpuSeconds, memoryBytes, roundTrips }) => [
    hosts,
    `${median(seconds).toFixed(1)} s`,
    `${cpuSeconds.toFixed(1)} s`,
    `${Math.round(memoryBytes / 2 ** 20)} MiB`,
    roundTrips / hosts,
  ])
  const loadNote = scale.load > 1 ? ' The machine had other work.' : ''
  return `## Many hosts
These hosts are simulated: SSH servers with real handshakes that return the recorded answers of a converged host. The
elapsed time includes their work, the CPU time does not. Medians of five runs: \`npm run bench:scale\`, ${date}.${loadNote}

${table(['hosts', 'elapsed', 'CPU time', 'peak memory', 'round trips per host'], lines)}`
}

function methodSection({ machine, versions }: Results): string {
  const tools = Object.values(columns).flatMap(names => names.map(name => contenders[name]))
  return `## Method
All tools do the same work on the same hosts, and take turns in each round. A run includes the start of the program and
the logins. After it, an independent script checks every host; a failure, a wrong result or an unexpected change ends the
benchmark. The 20 or 100 resources are packages, directories, files, units, kernel settings and mounts
([work.ts](../bench/peers/work.ts)). [bench/results](../bench/results) has every run, with its CPU times and machine.

${tools.map(({ label, settings }) => `- **${label}**: ${settings}.`).join('\n')}

Operator and hosts share ${machine.count} CPUs and ${machine.gibibytes} GiB. Versions: ${Object.entries(versions)
    .map(entry => entry.join(' '))
    .join(', ')}.`
}
