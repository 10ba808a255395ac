import { usageError } from '../../../engine/errors.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, checks, expect } from '../../../engine/play/steps/checks.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { pickControlPlane } from '../../../kube/api/cluster.ts'
import { describeRootOnly, readAsLoginUser } from '../../../kube/checks/login-user.ts'
import { nodesAndPods } from '../../../kube/checks/nodes.ts'
import { outputOf } from '../../../kube/checks/scene.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { course } from '../../course.ts'
import { chosenSystems, withCheckContext, withDefaultIds } from '../../inventory/lab-systems.ts'
import { confirmDisruptions, findPodData } from '../../steps/storage/pod-data.ts'
import { productionReport } from './production/report.ts'

/** A8: the storage host exports its folder to the cluster's nodes only. */
export const nfsExportCheck: Check = {
  id: 'S1-A8',
  title: 'The storage host exports the folder to the nodes alone',
  async look(run: Run): Promise<string> {
    const [host] = run.lab.groups.get('storage') ?? []
    expect(host !== undefined, 'the inventory has no storage host')
    const view = run.view(host)
    const controlPlane = pickControlPlane(run)
    const server = view.lab.addressOf(host).value ?? host
    const typed = await readAsLoginUser(run, controlPlane, sh`timeout 20 showmount --no-headers -e ${server}`)
    const exports = typed ?? (await listExportsAsRoot(run, host))
    const { path } = view.varsOf(nfsServer)
    const clients = clientsOf(path, exports)
    expect(clients !== undefined, `${path} is not exported; current exports: ${exports.trim() || 'nothing'}`)
    const nodes = (run.lab.groups.get('cluster') ?? []).map(node => {
      const address = view.lab.addressOf(node).value
      expect(address !== undefined, `the address of ${node} is not known`)
      return address
    })
    expect(
      JSON.stringify([...clients].sort()) === JSON.stringify([...nodes].sort()),
      `${path} is exported to ${clients.join(',')}, the nodes are ${nodes.join(',')}`,
    )
    const note = typed === undefined ? describeRootOnly(run, controlPlane, 'showmount') : ''
    return `${host} exports ${path} to ${clients.join(',')}${note}`
  },
}

/** NFS-Ganesha, used where the kernel NFS server is unavailable, shows an export only to its clients. */
async function listExportsAsRoot(run: Run, host: string): Promise<string> {
  const own = await outputOf(run, host, 'showmount --no-headers -e localhost')
  const [node] = run.lab.groups.get('cluster') ?? []
  return node === undefined || own.trim() !== '' ? own : outputOf(run, node, `showmount --no-headers -e ${host}`)
}

/** Clients of an exported folder, from the output of showmount: one line per folder, `/path   client,client`. */
export function clientsOf(path: string, showmountOutput: string): readonly string[] | undefined {
  const line = showmountOutput.split('\n').find(line => line.startsWith(`${path} `))
  return line?.slice(path.length).trim().replaceAll('/32', '').split(',')
}

const title = 'Verify the lab'

/** Checks for every lab, whatever runs on it. */
const commonChecks: readonly Check[] = [nodesAndPods, nfsExportCheck]

interface Choice {
  /** Also run the disruptive checks, which delete, stop or restart parts of the lab. */
  readonly disturb: boolean
  /** Name of the only system to check. Default: all systems and the lab itself. */
  readonly system?: string | undefined
  /** Ids of the only checks to run. */
  readonly ids?: readonly string[] | undefined
  /** The production report in place of the acceptance checks. */
  readonly production?: boolean
}

/** The acceptance checks of the lab and its systems, or the production report. */
export function verifyLab(choice: Choice): Step {
  const { production, system, disturb, ids } = choice
  if (!production) return acceptanceChecks(choice)
  if (system === undefined && !disturb) return productionReport(lines => (ids ? selectByIds(lines, ids) : lines))
  throw usageError({
    message: `--production cannot be combined with ${disturb ? '--disturb' : 'a system'}`,
    next: 'The report checks the whole cluster and changes nothing. Select lines with --id.',
  })
}

const acceptanceChecks = (choice: Choice): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      // These checks stop whole workers.
      if (choice.disturb) await run.gate.consent(await findPodData(run))
      await withChecks(run, choice, ({ harmless, disruptive }) => {
        // A lab that does not recover from a disruption would fail all later checks.
        const list = withoutRepeats([...harmless, ...disruptive])
        return checks(title, sortByNumber(choice.ids ? selectByIds(list, choice.ids) : list)).perform(run)
      })
    },
  })

export type LabChecks = Readonly<Record<'harmless' | 'disruptive', readonly Check[]>>

/** Calls `work` with the checks of the lab and its systems, and cleans up after those that it has run. */
export function withChecks<T>(
  run: Run,
  { disturb, system: name, ids }: Choice,
  work: (checks: LabChecks) => Promise<T>,
): Promise<T> {
  return withCheckContext(run, false, async labFor => {
    const harmless = name === undefined ? [...commonChecks] : []
    const disruptive: Check[] = []
    const sources = await Promise.all(course.commandChecks.map(load => load()))
    for (const { system, use } of chosenSystems(run, name)) {
      const lab = { ...labFor(system), ids }
      const more = sources.map(({ commandChecks }) => commandChecks(system, run))
      const systemHarmless = [...((await system.checks?.(lab)) ?? []), ...more.flatMap(({ harmless }) => harmless)]
      const mayDisturb = disturb && use.disturbs !== undefined
      const systemDisruptive = mayDisturb
        ? [...((await system.disruptiveChecks?.(lab)) ?? []), ...more.flatMap(({ disruptive }) => disruptive)]
        : []
      const all = withDefaultIds(system, [...systemHarmless, ...systemDisruptive])
      harmless.push(...all.slice(0, systemHarmless.length))
      disruptive.push(...all.slice(systemHarmless.length))
    }
    return work({ harmless, disruptive })
  })
}

/** A system may list another system's check. */
export const withoutRepeats = (list: readonly Check[]): readonly Check[] =>
  list.filter((check, index) => index === list.findIndex(({ id, look }) => id === check.id && look === check.look))

/** Throws `check-unknown` for an id that none of the checks has. */
export function selectByIds<T extends Check>(list: readonly T[], ids: readonly string[]): readonly T[] {
  const known = list.map(({ id }) => id)
  const unknown = ids.find(id => !known.includes(id))
  if (unknown === undefined) return list.filter(({ id }) => ids.includes(id))
  throw usageError({
    code: 'check-unknown',
    message: `This run has no check ${JSON.stringify(unknown)}`,
    place: '--id',
    cause:
      'A check needs its system enabled. Disruptive checks need --disturb, and production checks need --production.',
    next: didYouMean(unknown, known, 'there are'),
  })
}

/** Sorts `S1-A9-5MB` before `S1-A10`. Checks with the same number, or without one, keep their order. */
export function sortByNumber(list: readonly Check[]): readonly Check[] {
  const numberOf = ({ id }: Check): number => Number(/^S1-A(\d+)/.exec(id)?.[1] ?? Number.POSITIVE_INFINITY)
  return list.toSorted((a, b) => (numberOf(a) === numberOf(b) ? 0 : numberOf(a) - numberOf(b)))
}

/** Asks before disruptive checks. Throws a usage error if there are none, or if the answer is no. */
export const confirmDisturbing = ({ system: name }: Pick<Choice, 'system'> = {}): Step =>
  defineStep({
    title: 'Ask before the lab is disturbed',
    asks: true,
    async perform(run: Run): Promise<void> {
      const warnings = chosenSystems(run, name).flatMap(({ use: { disturbs } }) => disturbs ?? [])
      if (warnings.length > 0) return confirmDisruptions(run, warnings)
      throw usageError({
        code: 'nothing-to-disturb',
        message: `${name ?? run.lab.name} has no disruptive checks`,
        place: run.lab.file,
        next: 'Enable a system with such checks in the inventory, e.g. vars: { raft: { replicas: 3 } }, then run up.',
      })
    },
  })
