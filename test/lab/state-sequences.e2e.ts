/**
 * Seeded sequences of stop, up, save, revert, backup, restore and drills on one small lab with the file manager, with
 * writes and deletes between them. Needs root.
 *
 *   npm run e2e -- state-sequences [SEED...]
 */
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect } from 'vitest'
import { runTool } from '../../kube/images/tool.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { type PlaybookResult, project } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const lab = useNewLab({ name: 'sequences', from: 'local', inventory: { hosts: smallHosts } })
const given = process.argv.filter(arg => /^\d+$/.test(arg)).map(Number)
const seeds = given.length > 0 ? given : [1, 2, 3]

/** Each is a file and a ConfigMap. They are few and sort first, so that a plan names them all. */
const names = ['0-a', '0-b', '0-c']
const exported = '/mnt/nfs-share'

interface State {
  readonly isRunning: boolean
  /** `up`, a restore or the student's own reboot may repair a drill. A checkpoint may not. */
  readonly drill?: 'faulty' | 'perhaps repaired' | undefined
  /** Lines of `NAME:VALUE`, as they were last read. */
  readonly files: readonly string[]
  readonly configMaps: readonly string[]
}

let state: State = { isRunning: true, files: [], configMaps: [] }
const checkpoints = new Map<string, State>()
const backups: string[] = []
let serial = 1000

async function readData(): Promise<void> {
  if (!state.isRunning) return
  const linesOf = (text: string) => text.split('\n').filter(line => line.startsWith('0-'))
  const list = () =>
    lab.kubectl(`get configmaps -o jsonpath='{range .items[*]}{.metadata.name}:{.data.value}{"\\n"}{end}'`)
  // During a drill, a revert does not always wait for the API.
  if (state.drill) await expect.poll(list, { timeout: minutes(5), interval: 3000 }).toContain('kube-root-ca.crt')
  const files = await lab.on('nfs', `cd ${exported}; grep -sH . 0-* || :`)
  state = { ...state, files: linesOf(files), configMaps: linesOf(await list()) }
}

/** Every value has the same size. */
async function edit(name: string, isDeletion: boolean): Promise<void> {
  const value = serial++
  await lab.on('nfs', isDeletion ? `rm -f ${exported}/${name}` : `echo ${value} >${exported}/${name}`)
  await lab.kubectl(`delete configmap ${name} --ignore-not-found`)
  if (!isDeletion) await lab.kubectl(`create configmap ${name} --from-literal value=${value}`)
  await readData()
}

/** The names that no announced loss on these hosts covers. */
function listUnnamed(lost: readonly string[], { events }: PlaybookResult, hosts: readonly string[], wholesale: RegExp) {
  const texts = events
    .flatMap(event => (event.type === 'notice' && event.loss) || [])
    .flatMap(({ host, what, detail }) => (hosts.includes(host) ? `${what}, ${detail}` : []))
  return lost.filter(name => !texts.some(text => text.includes(name) || wholesale.test(text)))
}

/** Plans a command, runs it, and holds all that it has destroyed against its plan. */
async function perform(effect: Partial<State>, command: string, ...args: readonly string[]): Promise<void> {
  const before = state
  const plan = await lab.run(command, ...args, '--check')
  expect.soft([0, 2, 3], 'exit status of the plan').toContain(plan.exit)
  const result = await lab.succeed(command, ...args, '--yes')
  state = { ...state, ...effect }
  if (state.isRunning && !state.drill)
    await expect.soft(useClient(), `the client after ${command}`).resolves.toBeUndefined()
  await readData()
  const listLost = (kind: 'files' | 'configMaps') =>
    before[kind].filter(line => !state[kind].includes(line)).map(line => line.replace(/:.*/, ''))
  const [files, configMaps] = [listLost('files'), listLost('configMaps')]
  say(`  ${Math.round(result.seconds)} s; lost files: ${files.length}, lost ConfigMaps: ${configMaps.length}`)
  // The plan of a stopped lab can only say that it cannot look. The command itself names the files.
  const wholesale = before.isRunning ? /its disk/ : /its disk|cannot be/
  expect.soft(listUnnamed(files, plan, ['nfs'], wholesale), 'files that the plan omits').toEqual([])
  expect.soft(listUnnamed(files, result, ['nfs'], /its disk/), 'files that the command omits').toEqual([])
  expect.soft(listUnnamed(configMaps, plan, ['cluster', 'cp'], wholesale), 'ConfigMaps that the plan omits').toEqual([])
  if (state.drill === 'faulty')
    expect.soft((await lab.run('drill', 'judge')).end?.failure?.cause).toContain('still there')
}

async function useClient(): Promise<void> {
  const client = join(project, 'images/file-manager/client/clienteFileManager.mjs')
  await runTool(process.execPath, [client, '--lab', lab.name, '127.0.0.1', 'lls'], { env: lab.env, timeoutSeconds: 60 })
}

const pick = <T>(items: readonly T[], number: number): T => items[number % items.length] as T

const afterRestart = (isRunning: boolean): Partial<State> => ({ isRunning, drill: state.drill && 'perhaps repaired' })

const actions = {
  stop: () => perform(afterRestart(false), 'stop'),
  up: () => perform(afterRestart(true), 'up'),
  async save(): Promise<void> {
    const [oldest = ''] = checkpoints.keys()
    // Each takes the space of all disks.
    if (checkpoints.size === 2 && checkpoints.delete(oldest)) await lab.succeed('checkpoint', 'delete', oldest, '--yes')
    const name = String(serial++)
    await perform({}, 'checkpoint', 'save', name)
    checkpoints.set(name, state)
  },
  async revert(choice: number): Promise<void> {
    const [name, saved] = pick([...checkpoints], choice)
    const isRunning = saved.isRunning || state.isRunning
    await perform({ ...saved, drill: saved.drill, isRunning }, 'checkpoint', 'revert', name)
    expect([state.files, state.configMaps]).toEqual([saved.files, saved.configMaps])
  },
  async backup(): Promise<void> {
    const file = join(lab.folder, `${serial++}.tar.age`)
    await perform({}, 'backup', '--out', file)
    backups.push(file)
  },
  restore: (choice: number) => perform(afterRestart(true), 'restore', pick(backups, choice)),
  async drill(choice: number): Promise<void> {
    if (state.drill) return perform({ drill: undefined }, 'drill', 'undo')
    const name = pick(['kubelet', 'containerd', 'forwarding', 'cordon'], choice)
    // A drill needs every replica. A revert to a stopped lab waits only until requests are answered.
    const plan = async () => (await lab.run('drill', name, '--check')).exit
    await expect.poll(plan, { timeout: minutes(3), interval: 3000 }).toBe(2)
    await perform({ drill: 'faulty' }, 'drill', name)
  },
}

function listPossible(): readonly (keyof typeof actions)[] {
  const always = ['up', 'save', 'revert', 'restore'] as const
  if (!state.isRunning) return always
  return state.drill ? [...always, 'stop', 'drill'] : [...always, 'stop', 'drill', 'backup']
}

step(
  'the lab has a forward, a checkpoint and a backup',
  async () => {
    await lab.succeed('up', '--yes')
    await lab.succeed('forward', '--background')
    await edit('0-a', false)
    await actions.save()
    await edit('0-a', true)
    await actions.backup()
  },
  firstUp,
)

step(
  'a restore names what a revert has brought back',
  async () => {
    await actions.revert(0)
    await actions.restore(0)
    expect([state.files, state.configMaps]).toEqual([[], []])
  },
  minutes(30),
)

const turn = fc.record({
  edits: fc.array(fc.tuple(fc.constantFrom(...names), fc.boolean()), { minLength: 1, maxLength: 3 }),
  action: fc.nat(),
  choice: fc.nat(),
})

for (const seed of seeds)
  step(
    `15 random steps from the seed ${seed}`,
    async () => {
      for (const { edits, action, choice } of await fc.sample(fc.noBias(turn), { seed, numRuns: 15 })) {
        if (state.isRunning) for (const [name, isDeletion] of edits) await edit(name, isDeletion)
        const name = pick(listPossible(), action)
        say(`${name}, with ${JSON.stringify(state)}`)
        await actions[name](choice)
      }
    },
    minutes(90),
  )

step(
  "a save keeps a drill's fault, and up repairs it",
  async () => {
    if (!state.isRunning) await actions.up()
    if (state.drill) await actions.drill(0)
    await actions.drill(0)
    await actions.save()
    await actions.up()
    await lab.succeed('drill', 'judge')
    await useClient()
  },
  minutes(30),
)
