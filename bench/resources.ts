/**
 * Large roles over SSH on loopback: 1,000 commands against 100, and a converged folder of 10,000 files against an rsync
 * that compares checksums too. Needs root and rsync.
 * node bench/resources.ts [commands] [folder]
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { sh } from '../engine/shell/sh.ts'
import { figure, say } from '../test/support/log.ts'
import { currentCommit, median, saveResults } from './results.ts'
import { inSandbox, playSite, type Sandbox, siteOf } from './sandbox.ts'

const rounds = 5

async function time(sandbox: Sandbox, project: string, command: readonly string[]): Promise<number> {
  const { exit, output, seconds } = await sandbox.measure(project, ...command)
  assert.equal(exit, 0, output)
  return seconds
}

async function save(cell: string, title: string, times: Readonly<Record<string, readonly number[]>>): Promise<void> {
  const samples = Object.entries(times).map(([name, all]) => [name, all.map(seconds => ({ seconds }))])
  await saveResults({ cells: [{ cell, title, commit: currentCommit(), samples: Object.fromEntries(samples) }] })
}

async function commands(sandbox: Sandbox): Promise<void> {
  async function play(count: number): Promise<{ readonly first: number; readonly converged: number }> {
    const path = `'/srv/${count}/' + index`
    const command = `resources.command({ id: 'step ' + index, run: 'install -D /dev/null ' + ${path}, creates: ${path} })`
    const project = sandbox.writeProject(siteOf(`Array.from({ length: ${count} }, (_, index) => ${command})`))
    const first = await time(sandbox, project, playSite)
    assert.equal(readdirSync(`/srv/${count}`).length, count)
    return { first, converged: await time(sandbox, project, playSite) }
  }
  // Builds the bundle of the sources.
  await play(1)
  const [few, many] = [await play(100), await play(1000)]
  for (const run of ['first', 'converged'] as const) {
    const times = `${many[run].toFixed(2)} s against ${few[run].toFixed(2)} s`
    figure(`1,000 commands against 100, ${run} run, ${times}`, many[run] / few[run], { atMost: 12 }, 'times that')
    await save(`role-commands-${run}`, `Commands, ${run} run`, { 100: [few[run]], 1000: [many[run]] })
  }
}

async function folder(sandbox: Sandbox): Promise<void> {
  const files = Array.from({ length: 10_000 }, (_, index) => [
    `dist/${index % 20}/${index % 1000}/${index}`,
    randomBytes(2048),
  ])
  const site = siteOf("resources.folder({ path: '/srv/andamio', from: 'dist', prune: true })")
  const project = sandbox.writeProject({ ...site, ...Object.fromEntries(files) })
  const rsync = [
    'rsync',
    '-a',
    '--checksum',
    '--delete',
    '-e',
    sh`ssh -F ${sandbox.sshConfig}`,
    'dist/',
    'h1:/srv/rsync',
  ]
  const single = sandbox.writeProject(siteOf("[resources.directory({ path: '/srv/andamio' })]"))
  const round = async () => ({
    floor: await time(sandbox, single, playSite),
    ours: await time(sandbox, project, playSite),
    peer: await time(sandbox, project, rsync),
  })
  await round()
  execFileSync('diff', ['-r', '/srv/andamio', '/srv/rsync'])
  const samples = []
  while (samples.length < rounds) samples.push(await round())
  const [andamio, byRsync] = [samples.map(({ ours }) => ours), samples.map(({ peer }) => peer)]
  await save('role-folder', 'A converged folder of 10,000 files', { andamio, rsync: byRsync })
  const [ours, peer] = [median(andamio), median(byRsync)]
  const times = `${ours.toFixed(2)} s against ${peer.toFixed(2)} s, medians of ${rounds}`
  say(`a role with one resource: ${median(samples.map(({ floor }) => floor)).toFixed(2)} s`)
  figure(`a converged folder of 10,000 files against rsync, ${times}`, ours / peer, { atMost: 1.5 }, 'times that')
}

await inSandbox(async sandbox => {
  const chosen = process.argv.slice(2)
  for (const benchmark of [commands, folder])
    if (chosen.length === 0 || chosen.includes(benchmark.name)) await benchmark(sandbox)
})
