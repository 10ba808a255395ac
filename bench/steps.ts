/**
 * Time and round trips of a converged deployment, beside those of another checkout: a local build, commands of each
 * guard, a fetch and a wait, within `around` on two native hosts. Needs root. Saves the runs, and fails if a goal is missed.
 * node bench/steps.ts CHECKOUT [ROUNDS]
 */
import { execFile } from 'node:child_process'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { writeFiles } from '../engine/testing/files.ts'
import { startNativeHosts } from '../test/support/native-host.ts'
import { project } from '../test/support/run-playbook.ts'
import { currentCommit, medianSeconds, saveResults } from './results.ts'
import { installPackage } from './roles/install.ts'

const [baseline, rounds = 21] = process.argv.slice(2)
if (!baseline) throw new Error('Name the checkout to compare with')

const playbook = `import { defineRole, playbook, resources as r } from 'andamio'
const set = (path, want) => r.command({ id: path + want, get: 'cat ' + path + '; :', want, run: 'echo ' + want + ' >' + path })
const app = defineRole({ name: 'app', resources(_, { host }) {
  const files = r.folder({ path: '/srv/app', from: 'dist' })
  const commands = ['/srv/a', '/srv/b', '/srv/c'].map(path => [
    r.command({ id: 'once ' + path, run: ':', freshAfter: [] }),
    r.command({ id: 'handler ' + path, run: ':', freshAfter: files }),
    r.command({ id: 'creates ' + path, run: 'touch ' + path, creates: path }),
    r.command({ id: 'done ' + path, run: ':', done: 'test -e ' + path }),
    set(path + '.value', 1),
  ])
  const health = r.waitFor({ id: 'health', script: 'systemctl is-active ssh', limitSeconds: 5, next: '' })
  return r.around([files, commands, r.fetchFile({ from: '/srv/a', into: host }), health],
    { on: 'lb', before: [set('/srv/' + host, 'out')], afterwards: [set('/srv/' + host, 'in')] })
} })
await playbook('deploy', { summary: '' }, ({ local, play }) => [
  local('Build', { sources: ['src'], creates: 'dist' }, $ => $\`cp -rT src dist\`),
  play('Deploy', { on: 'web', roles: [app], serial: 1 }),
])`

const { folder, sshConfig, remove } = await startNativeHosts(['lb', 'h1', 'h2'])

async function install(name: string, checkout: string): Promise<void> {
  const hosts = { lb: {}, 'h[1:2]': { groups: ['web'] } }
  writeFiles(join(folder, name), {
    'deploy.mjs': playbook,
    'lab.yaml': JSON.stringify({ lab: 'steps', provider: 'static', static: { sshConfig }, hosts, groups: { web: {} } }),
    ...Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`src/${index}`, 'x'.repeat(10_000)])),
  })
  await installPackage(join(folder, name), checkout)
}

interface Measured {
  readonly seconds: number
  readonly roundTrips: number
}

async function deploy(name: string, mayChange = false): Promise<Measured> {
  const cwd = join(folder, name)
  const env = { ...process.env, XDG_STATE_HOME: join(cwd, 'state'), XDG_CACHE_HOME: join(cwd, 'cache') }
  const began = performance.now()
  const { stdout } = await promisify(execFile)(process.execPath, ['deploy.mjs', '-i', 'lab.yaml', '--json'], {
    cwd,
    env,
  })
  const seconds = Math.round(performance.now() - began) / 1000
  if (!mayChange && stdout.includes('"outcome":"changed"')) throw new Error(`${name} has changed something:\n${stdout}`)
  return { seconds, roundTrips: JSON.parse(stdout.trim().split('\n').at(-1) ?? '').roundTrips }
}

try {
  await Promise.all([install('release', resolve(baseline)), install('andamio', project)])
  const names = ['release', 'andamio'] as const
  for (const name of [...names, ...names]) await deploy(name, true)
  const samples = { release: [] as Measured[], andamio: [] as Measured[] }
  for (let round = 0; round < Number(rounds); round++)
    for (const name of round % 2 ? names : names.toReversed()) samples[name].push(await deploy(name))
  const tripsOf = (runs: readonly Measured[]) => Math.max(...runs.map(({ roundTrips }) => roundTrips))
  for (const name of names)
    console.log(`${name}: ${medianSeconds(samples[name])} s, ${tripsOf(samples[name])} round trips`)
  const ratio = medianSeconds(samples.andamio) / medianSeconds(samples.release)
  console.log(`time ratio: ${ratio.toFixed(3)}, goal at most 1.05`)
  if (ratio > 1.05 || tripsOf(samples.andamio) > tripsOf(samples.release)) process.exitCode = 1
  const title = 'A converged deployment with 15 commands on each of two hosts'
  await saveResults({ cells: [{ cell: 'steps-converged', title, commit: currentCommit(), samples }] })
} finally {
  await remove()
}
