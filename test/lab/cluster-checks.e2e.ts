/**
 * The checks of the cluster itself pass on the labs `ha` and `single`, which together have every system that a check
 * needs. An interrupted check leaves the lab whole, the demo runs, and `restore` replaces the running cluster. Needs root.
 *
 * npm run e2e -- cluster-checks [STEP...] [--inventory LAB] [--id IDS] [--results FILE]
 * `--inventory` takes a lab that is up, and keeps it; the step `restore` restarts all its pods. `--id` limits the steps
 * `verify` and `disturb` to some checks. `--results` keeps the results in a file, so that the figure covers several runs.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { $ } from 'zx'
import { createKey } from '../../kube/backup/key.ts'
import { equal, figure, holds, ProofFailed, proof, prove, say } from '../support/proof.ts'
import { type PlaybookResult, project, startCommand } from '../support/run-playbook.ts'
import { systemsLab } from '../support/systems-lab.ts'

const options = { inventory: { type: 'string' }, id: { type: 'string' }, results: { type: 'string' } } as const
const { values, positionals } = parseArgs({ options, allowPositionals: true })

const installed = { installed: true }
/** Three control planes leave a small machine no room for more systems. */
const labs = {
  ha: { 'etcd-snapshots': { keep: 2 } },
  single: { monitoring: installed, metrics: installed, policies: installed, 'small-ingress': installed },
}

interface Lab {
  readonly inventory: string
  readonly env?: NodeJS.ProcessEnv
}

/** Without npx, which would pass an interrupt on a second time. */
const start = ({ inventory, env }: Lab, playbook: string, ...args: readonly string[]) =>
  startCommand(playbook, ['node', `playbooks/${playbook}.mjs`, '--json', '--inventory', inventory, ...args], env)

async function succeed(...command: Parameters<typeof start>): Promise<PlaybookResult> {
  const result = await start(...command).done
  equal(result.exit, 0, `exit status of ${command[1]}`)
  return result
}

async function kubectl({ inventory, env }: Lab, ...words: readonly string[]): Promise<string> {
  const here = $({ cwd: project, env: { ...process.env, ...env } })
  return (await here`node playbooks/kubectl.mjs --inventory ${inventory} ${words}`).stdout.trim()
}

/** Lines `LAB ID passed` or `LAB ID failed`, of this run. */
const lines: string[] = []

const disruptive = ['S4-07', 'S4-10', 'S4-13-stop', 'S4-20-replica', 'S4-24-stop', 'S4-25-takeover', 'S4-29', 'S4-33']

/** Records each result at once, so that a run that is cut off keeps its earlier ones. */
async function verify(lab: Lab, disturb: boolean): Promise<void> {
  const ids =
    values.id?.split(',').filter(id => disruptive.includes(id) === disturb) ?? (disturb ? disruptive : undefined)
  if (ids?.length === 0) return say('--id names none of them')
  const args = [...(disturb ? ['--disturb'] : []), ...(ids ? ['--id', ids.join()] : [])]
  const running = start(lab, 'verify', 'cluster', '--yes', '--verbose', ...args)
  let name = ''
  await running.until(event => {
    if (event.type === 'run.start') name = event.lab
    if (event.type !== 'check.end' || event.skipped) return false
    const line = `${name} ${event.id} ${event.passed ? 'passed' : 'failed'}`
    lines.push(line)
    if (values.results) appendFileSync(values.results, `${line}\n`)
    return false
  })
  equal((await running.done).exit, 0, 'exit status of verify')
}

async function interrupt(lab: Lab): Promise<void> {
  const running = start(lab, 'verify', 'cluster', '--yes', '--disturb', '--id', 'S4-13-stop')
  const wait = await running.until(event => event.type === 'wait' && event.what.endsWith('to be NotReady'))
  holds(wait?.type === 'wait', 'the check has stopped a kubelet')
  const [host = ''] = wait.what.split(' ')
  const readState = async () => {
    const here = $({ cwd: project, env: { ...process.env, ...lab.env }, nothrow: true })
    const command = ['systemctl', 'is-active', 'kubelet']
    return (await here`node playbooks/ssh.mjs --inventory ${lab.inventory} ${host} -- ${command}`).stdout.trim()
  }
  const before = await readState()
  running.kill('SIGINT')
  equal((await running.done).end?.exit, 130, 'exit status of the interrupted run')
  equal([before, await readState()], ['inactive', 'active'], `the kubelet of ${host} before and after the interrupt`)
}

async function restore(lab: Lab): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-restore-'))
  const [file, key] = [join(folder, 'lab.tar.age'), join(folder, 'key')]
  await createKey(key)
  await kubectl(lab, 'create', 'configmap', 'object-a')
  await succeed(lab, 'backup', '--no-volumes', '--out', file, '--key', key)
  await kubectl(lab, 'delete', 'configmap', 'object-a')
  await kubectl(lab, 'create', 'configmap', 'object-b')
  // A failed restore is resumed with the same file, so it stays.
  await succeed(lab, 'restore', file, '--key', key, '--yes')
  await rm(folder, { recursive: true })
  const objects = (await kubectl(lab, 'get', 'configmaps', '--output=name')).match(/object-\w/g)
  equal(objects, ['object-a'], 'objects after the restore')
  await kubectl(lab, 'delete', 'configmap', 'object-a')
  await succeed(lab, 'verify', '--id', 'S1-A1')
}

const steps: Readonly<Record<string, readonly [string, (lab: Lab) => Promise<unknown>]>> = {
  verify: ['the harmless checks pass', lab => verify(lab, false)],
  disturb: ['the disruptive checks pass', lab => verify(lab, true)],
  interrupt: ['an interrupted check starts again what it has stopped', interrupt],
  demo: ['the demo runs', lab => succeed(lab, 'demo', 'cluster', '--yes')],
  restore: ['a restore brings back a deleted object, and removes a newer one', restore],
}

/** The steps do not depend on each other, so a failure does not end the proof. */
async function proveOn(name: string, lab: Lab): Promise<void> {
  for (const step of positionals.length > 0 ? positionals : Object.keys(steps)) {
    const [title, perform] = steps[step] as (typeof steps)[string]
    await prove(`${name}: ${title}`, async () => void (await perform(lab))).catch(error => {
      if (!(error instanceof ProofFailed)) throw error
    })
  }
}

/** A row counts if a check of it has passed, and none has failed in its last run on any lab. */
function countRows(): void {
  const rows = Array.from({ length: 34 }, (_, index) => `S4-${String(index + 1).padStart(2, '0')}`)
  const all = values.results && existsSync(values.results) ? readFileSync(values.results, 'utf8').split('\n') : lines
  const results = new Map(all.map(line => [line.replace(/ \w+$/, ''), line.endsWith(' passed')]))
  const resultsOf = (row: string) => [...results].filter(([key]) => key.includes(` ${row}`))
  const open = rows.filter(row => resultsOf(row).length === 0 || resultsOf(row).some(([, passed]) => !passed))
  for (const row of open) say(`${row}: ${resultsOf(row).length === 0 ? 'no check ran' : 'a check failed'}`)
  figure('rows with a passing check', rows.length - open.length, { atLeast: 32 }, `of ${rows.length}`)
}

let remove: (() => Promise<void>) | undefined

await proof(
  'the checks of the cluster',
  async () => {
    for (const step of positionals) holds(step in steps, `${step} is one of ${Object.keys(steps).join(', ')}`)
    if (values.inventory) await proveOn(values.inventory, { inventory: values.inventory })
    else
      for (const [name, vars] of Object.entries(labs)) {
        await remove?.()
        const lab = await systemsLab(name)
        remove = lab.remove
        await lab.describe({ vars })
        await prove(`${name} is built`, async () => void (await succeed(lab, 'up', '--yes')))
        await proveOn(name, lab)
      }
    countRows()
  },
  async () => remove?.(),
)
