/**
 * The life of a lab on this machine: check, up, up again, verify, a worker that dies, a worker that is added and
 * removed, down, nothing left. Needs root; `npm run e2e -- lab`.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { cacheFolder } from '../../engine/play/folders.ts'
import type { ResourceEnd } from '../../engine/report/events.ts'
import { stepsToBuild } from '../../mirror/build-mirror.ts'
import { mirrorSteps } from '../../mirror/steps.ts'
import { readExecLog } from '../support/exec-log.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { killHost, leftovers } from '../support/local-lab.ts'
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import { changedIds, type PlaybookResult, project, runPlaybook, secondsOfPlay } from '../support/run-playbook.ts'

const labName = nameOfThisRun('e2e')
const scratch = await mkdtemp(join(tmpdir(), 'andamio-e2e-'))
// A state folder of its own keeps this lab apart from the user's. The cache is shared, because its keys depend on the
// content.
const env = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
const inventory = join(scratch, 'lab.yaml')

const up = (...args: readonly string[]): Promise<PlaybookResult> =>
  runPlaybook('up', ['--inventory', inventory, ...args], env)

async function writeInventory(workers: number): Promise<void> {
  const builtin = parse(await readFile(join(project, 'inventory', 'local.yaml'), 'utf8'))
  const hosts = Object.entries(builtin.hosts as Record<string, unknown>).map(([name, host]) =>
    name.startsWith('worker') ? [`worker[1:${workers}]`, host] : [name, host],
  )
  await writeFile(inventory, stringify({ ...builtin, lab: labName, hosts: Object.fromEntries(hosts) }))
}

const outcomes = ({ events }: PlaybookResult, host: string): ResourceEnd[] =>
  events.filter((event): event is ResourceEnd => event.type === 'resource.end' && event.host === host)

let predicted: string[] = []

async function steps(): Promise<void> {
  await prove('check without a lab shows a complete plan, and creates nothing', async () => {
    const look = await up('--check')
    equal(look.exit, 2, 'exit status')
    predicted = changedIds(look)
    holds(predicted.length > 50, `check shows a complete plan (${predicted.length} changes)`)
    equal(await leftovers(labName, env.XDG_STATE_HOME), [], 'files that check created')
    figure('up --check on a bare machine', look.end?.seconds ?? 99, { atMost: 2 }, 's')
  })

  await prove('up makes the predicted changes, and no others', async () => {
    const missing = await stepsToBuild(cacheFolder())
    const first = await up()
    equal(first.exit, 0, 'exit status')
    const actual = changedIds(first)
    const differ = [...actual.filter(id => !predicted.includes(id)), ...predicted.filter(id => !actual.includes(id))]
    for (const id of differ) say(`  differs: ${id}`)
    figure('predicted changes that differ from actual ones', differ.length, { atMost: 0 }, 'ids')
    const mirror = secondsOfPlay(first, 'Build the mirror')
    figure(`mirror, ${missing.length} of ${mirrorSteps.length} steps to build`, mirror / 60, { atMost: 30 }, 'min')
    figure('first up, mirror built', (first.seconds - mirror) / 60, { atMost: 15 }, 'min')
    figure('memory of up', (first.end?.memoryBytes ?? 1e12) / 1e6, { atMost: 150 }, 'MB')
  })

  await prove('up again changes nothing', async () => {
    const log = join(scratch, 'second-up.log')
    const second = await up('--exec-log', log)
    equal(second.exit, 0, 'exit status')
    figure('changes of a second up', changedIds(second).length, { atMost: 0 }, 'changes')
    figure('mutating commands of a second up', (await readExecLog(log)).writes.length, { atMost: 0 }, 'commands')
    const visits = second.events.filter(event => event.type === 'play.start').flatMap(event => event.hosts).length
    const ready = second.events.filter(event => event.type === 'host.ready').length
    figure(
      'round trips beyond one per target and play and one per host',
      (second.end?.roundTrips ?? 1e6) - visits - ready,
      { atMost: 0 },
      'round trips',
    )
  })

  await prove('check finds no changes', async () => {
    equal((await up('--check')).exit, 0, 'exit status')
  })

  await prove('verify passes', async () => {
    const verified = await runPlaybook('verify', ['--inventory', inventory], env)
    equal(verified.exit, 0, 'exit status')
    figure('memory of verify', (verified.end?.memoryBytes ?? 1e12) / 1e6, { atMost: 150 }, 'MB')
  })

  await prove("the exit status of status depends on the lab's state", async () => {
    equal((await runPlaybook('status', ['--inventory', inventory], env)).exit, 0, 'exit status')
  })

  await prove('up restarts a worker that died', async () => {
    await killHost(env.XDG_STATE_HOME, labName, 'worker2')
    equal((await up()).exit, 0, 'exit status of the up that restarts it')
    figure('changes of the next up', changedIds(await up()).length, { atMost: 0 }, 'changes')
    equal((await runPlaybook('verify', ['--inventory', inventory], env)).exit, 0, 'exit status of verify')
  })

  await prove('adding a worker changes no other host except for the export', async () => {
    await writeInventory(4)
    const added = await up()
    equal(added.exit, 0, 'exit status')
    const elsewhere = ['cp', 'worker1', 'worker2', 'worker3', 'nfs'].flatMap(host =>
      outcomes(added, host)
        .filter(({ outcome }) => outcome === 'changed')
        .map(({ kind, id }) => `${host} ${kind} ${id}`),
    )
    equal(
      elsewhere.filter(id => !id.startsWith('nfs nfs-export ')),
      [],
      'changes on other hosts',
    )
  })

  await prove('a worker can be removed again', async () => {
    await writeInventory(3)
    const predicted = changedIds(await up('--check'))
    const removed = await up('--yes')
    equal(removed.exit, 0, 'exit status')
    equal(changedIds(removed), predicted, 'actual and predicted changes')
    const place = (wanted: string) =>
      removed.events.findIndex(
        event => event.type === 'resource.end' && event.kind === wanted && event.outcome === 'changed',
      )
    holds(
      place('only-nodes') >= 0 && place('only-nodes') < place('nfs-export'),
      'the storage access ends after its node was drained, not before',
    )
    figure('changes of the next up', changedIds(await up()).length, { atMost: 0 }, 'changes')
  })

  await prove('down leaves nothing', async () => {
    equal((await runPlaybook('down', ['--inventory', inventory, '--yes'], env)).exit, 0, 'exit status')
    equal(await leftovers(labName, env.XDG_STATE_HOME), [], 'leftovers')
  })
}

async function cleanUp(): Promise<void> {
  await runPlaybook('down', ['--inventory', inventory, '--yes'], env)
  await rm(scratch, { recursive: true, force: true })
}

await writeInventory(3)
await proof('the life of a lab', steps, cleanUp)
