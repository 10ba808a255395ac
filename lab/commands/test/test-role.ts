/** `andamio test ROLE`: runs `up` and `down` as a user would, on an inventory of one scratch host. */

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { isDeepStrictEqual } from 'node:util'
import { parse, stringify } from 'yaml'
import { AndamioError, type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import { cliFile } from '../../../engine/inventory/called-as.mjs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { readValue } from '../../../engine/inventory/overrides.ts'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import { replaceSecrets } from '../../../engine/inventory/variables.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { loadRole } from '../../../engine/play/roles/load-role.ts'
import { type AnyRole, inventoryView } from '../../../engine/play/roles/role.ts'
import type { Event, ResourceEnd } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { everyRun } from '../../../engine/resource/resource.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { leaveTerminalLab } from '../../../kube/terminal.ts'
import { requireUsableEngine } from '../../../providers/docker/provider.ts'

/** The groups that the role asks for. The scratch lab declares them without hosts, because unknown ones are errors. */
export function findGroups(role: AnyRole, lab: LabHosts): Readonly<Record<string, object>> {
  const groups: Record<string, object> = {}
  const view = inventoryView(lab, 'scratch')
  function hostsOf(group: string): readonly string[] {
    if (!lab.groups.has(group)) groups[group] = {}
    return view.lab.hostsOf(group)
  }
  try {
    role.resources(view.varsOf(role), { ...view, lab: { ...view.lab, hostsOf } })
  } catch {
    // The role needs its host, or has a mistake that the run reports.
  }
  return groups
}

export async function testRole({ args, values, lists, extra: { keep } }: Options): Promise<number> {
  const given = args.role ?? ''
  leaveTerminalLab()
  const name = existsSync(join('roles', given)) ? join('roles', given) : given
  const { role, file } = await loadRole(name, process.cwd(), given)
  const lab = `test-${createHash('sha256').update(file).digest('hex').slice(0, 8)}`
  const provider = values.provider ?? (await defaultProvider())
  const blank = { lab, provider, hosts: { scratch: { memory: '1G', cpus: 1 } }, roles: [] }
  const described = {
    ...blank,
    roles: [file],
    vars: { [role.name]: Object.fromEntries((lists?.var ?? []).map(text => parseVariable(text, role))) },
  }
  // Refuse a wrong variable before a host is created.
  let parsed: LabHosts
  try {
    parsed = parseInventory('--var', stringify(described), {
      roleVars: { [role.name]: role.vars },
      secretRoles: [role.name],
    })
  } catch (error) {
    throw error instanceof AndamioError ? usageError({ ...error.failure, place: '--var' }) : error
  }
  const withRole = stringify({ ...described, groups: findGroups(role, parsed) })

  // Without Docker or Podman, `down` would fail too, and leave an inventory that blocks every later test.
  if (provider === 'docker') await requireUsableEngine()

  const inventory = join(cacheFolder(), 'role-tests', `${lab}.yaml`)
  const up = (title: string, ...flags: string[]) => runPlaybook(title, 'up', inventory, flags)
  const down = async (title: string) => {
    // Leave the role out: since the last test, it may have dropped a variable or stopped loading.
    writeFileSync(inventory, stringify({ ...blank, provider: parse(readFileSync(inventory, 'utf8')).provider }))
    await runPlaybook(title, 'down', inventory, ['--yes'])
    rmSync(inventory)
  }
  if (existsSync(inventory)) await down('Remove the host of the last test')
  mkdirSync(dirname(inventory), { recursive: true })
  let summary: string
  try {
    writeFileSync(inventory, stringify(blank))
    await up('Create a scratch host')
    writeFileSync(inventory, withRole)
    summary = compareRuns(role.name, await up('Check', '--check'), await up('Run'), await up('Run again'))
  } catch (error) {
    // The first failure is the one to report; `down` prints its own.
    if (!keep) await down('Remove the host').catch(() => undefined)
    throw error
  } finally {
    const command = (...args: [string, ...string[]]) => commandFor({ asked: { inventory } }, ...args)
    if (keep)
      process.stderr.write(`\nThe host is kept:\n  ${command('ssh', 'scratch')}\n  ${command('down', '--yes')}\n`)
  }
  if (!keep) await down('Remove the host')
  process.stdout.write(`\n${summary}\n`)
  return exitCode.done
}

/** Local hosts need Linux. Elsewhere, the error of the provider docker says what to install. */
async function defaultProvider(): Promise<string> {
  const canBeLocal = process.platform === 'linux'
  return canBeLocal && !(await requireUsableEngine().catch(() => undefined)) ? 'local' : 'docker'
}

/** Takes `NAME=VALUE`, and `ROLE.NAME=VALUE` as `up` does. */
function parseVariable(text: string, role: AnyRole): readonly [string, unknown] {
  const [, name, value = ''] =
    /^([^=]+)=(.*)$/s.exec(text.startsWith(`${role.name}.`) ? text.slice(role.name.length + 1) : text) ?? []
  if (name === undefined)
    throw usageError({
      message: `--var ${text}: expected a name, = and a YAML value`,
      next: 'Write it as in --var port=8080.',
    })
  const read = readValue({ role: role.name, name, text: value }, role.vars[name])
  // Secret paths must be absolute, because the test's inventory is in another folder.
  return [name, replaceSecrets(read, secret => ({ secret: `${resolve(secret.file)}#${secret.name}` }))]
}

/** Runs a playbook with its usual output on stderr, and returns its outcomes. Throws if it fails. */
async function runPlaybook(
  title: string,
  playbook: string,
  inventory: string,
  flags: readonly string[],
): Promise<readonly ResourceEnd[]> {
  process.stderr.write(`\n==> ${title}\n`)
  const child = spawn(process.execPath, [cliFile, playbook, '--inventory', inventory, '--json', ...flags], {
    stdio: ['inherit', 'pipe', 'inherit'],
  })
  // Stay alive to remove the host. The terminal sends Ctrl-C to the child itself.
  const onSignal = (signal: NodeJS.Signals) => signal === 'SIGTERM' && child.kill(signal)
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal)
  const closing = once(child, 'close')
  const outcomes: ResourceEnd[] = []
  for await (const line of createInterface({ input: child.stdout })) {
    const event: Event | undefined = /^\{"(at|type)":/.test(line) ? JSON.parse(line) : undefined
    if (event?.type === 'resource.end') outcomes.push(event)
    // What the role prints, e.g. with console.log.
    else if (!event) process.stderr.write(`${line}\n`)
  }
  const exit: ExitCode = (await closing)[0] ?? exitCode.interrupted
  process.off('SIGINT', onSignal).off('SIGTERM', onSignal)
  if (exit === exitCode.done || exit === exitCode.changesFound || exit === exitCode.unknownsFound) return outcomes
  const message = `The step "${title}" ${exit === exitCode.interrupted ? 'was interrupted' : 'failed'}`
  const { place, message: cause } = outcomes.find(({ failure }) => failure)?.failure ?? {}
  throw new AndamioError(
    {
      code: 'role-test-failed',
      message,
      ...(place && { place }),
      ...(cause && { cause }),
      next: 'See its output above.',
    },
    exit,
  )
}

type Outcomes = readonly (Pick<ResourceEnd, 'kind' | 'id' | 'outcome' | 'within' | 'ignored'> &
  Partial<Pick<ResourceEnd, 'changes'>>)[]

/** Returns a summary. Throws `role-test-failed` if the check was wrong, or the second run changed something. */
export function compareRuns(role: string, check: Outcomes, run: Outcomes, again: Outcomes): string {
  const nameOf = ({ kind, id }: Outcomes[number]) => `${kind} ${id}`
  const filterByOutcome = (outcomes: Outcomes, wanted: string) => outcomes.filter(({ outcome }) => outcome === wanted)
  const predicted = new Set(filterByOutcome(check, 'would-change').map(nameOf))
  const unknown = new Set(filterByOutcome(check, 'unknown').map(nameOf))
  // An unknown `read` stands for the resources within it.
  for (const end of run) if (unknown.has(end.within ?? '')) unknown.add(nameOf(end))
  const changed = new Set(filterByOutcome(run, 'changed').map(nameOf))
  // The check cannot know that an attempt will fail, nor which of its steps are then skipped.
  const hasIgnored = run.some(({ ignored }) => ignored)
  const reached = new Set(run.filter(({ ignored }) => !ignored).map(nameOf))
  // What follows a command with `always` may change because of it, as the copy of a dump does.
  const routine = again.findIndex(({ changes }) => isDeepStrictEqual(changes, everyRun.diff()))
  const stable = routine < 0 ? again : again.slice(0, routine)
  const problems = [
    ...[...changed]
      .filter(name => !predicted.has(name) && !unknown.has(name))
      .map(name => `changed, but --check did not list it: ${name}`),
    ...[...predicted]
      .filter(name => !changed.has(name) && (!hasIgnored || reached.has(name)))
      .map(name => `listed by --check, but did not change: ${name}`),
    ...filterByOutcome(stable, 'changed').map(end => `changed again in the second run: ${nameOf(end)}`),
  ]
  if (problems.length > 0)
    throw new AndamioError({
      code: 'role-test-failed',
      message: `The role ${role} has ${counted(problems.length, 'problem')}`,
      cause: problems.join('\n'),
      next: 'List what a command modifies in its `alters` option, and keep times and random values out of content.',
    })
  return `${role} passed: ${counted(changed.size, 'change')}; --check listed ${predicted.size}, and ${filterByOutcome(check, 'unknown').length} as unknown; the second run changed nothing${routine < 0 ? '' : ' before its first command with always'}${hasIgnored ? '; an attempt failed and was ignored' : ''}.`
}
