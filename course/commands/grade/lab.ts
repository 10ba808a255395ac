// Grades a lab: asks for permission to run commands and disruptive checks, then runs all checks.
import { basename } from 'node:path'
import { exitCode } from '../../../engine/errors.ts'
import { applyLimit } from '../../../engine/inventory/groups.ts'
import { confirm, decide } from '../../../engine/play/consent/consent.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { failureOf, RunStopped } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { CheckFailed, expect, runCheck } from '../../../engine/play/steps/checks.ts'
import { formatNameRanges, printable } from '../../../engine/report/text.ts'
import { adminConfPath, cluster } from '../../../kube/api/cluster.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { noCluster } from '../../../kube/kubeconfig.ts'
import { checkAccess } from '../../../lab/checks/access.ts'
import { compare } from '../../../lab/checks/expectations.ts'
import type { CheckOf } from '../../../lab/checks/forms.ts'
import { NotGraded, type Warn } from '../../../lab/checks/forms.ts'
import { checkNodePorts } from '../../../lab/checks/node-ports.ts'
import { ClusterObjects, requireReady } from '../../../lab/checks/objects.ts'
import { checkRequest } from '../../../lab/checks/requests.ts'
import { type LabChecks, withChecks } from '../../../lab/commands/verify/verify.ts'
import { chosenSystems } from '../../../lab/inventory/lab-systems.ts'
import { isReadyForManualSetup } from '../../../lab/steps/cluster/manual-cluster.ts'
import { confirmDisruptions, findPodData } from '../../../lab/steps/storage/pod-data.ts'
import { type Graded, type GradingTarget, type Mark, markChecks, needsDisturb } from './marks.ts'
import type { Rubric, RubricCheck } from './rubric.ts'

interface Permissions {
  readonly disturb: boolean
  readonly commands: boolean
}

/** The steps of `grade`. `report` is not called if the run ends early. */
export function gradeLab(rubric: Rubric, disturb: boolean, report: (graded: Graded) => void): readonly Step[] {
  const ids = rubric.checks.flatMap(idsOf)
  let commands = false
  return [
    defineStep({
      title: 'Ask before commands are run',
      asks: true,
      async perform(run: Run): Promise<void> {
        commands = await askToRun(run, rubric, disturb)
        const warnings = chosenSystems(run, undefined).flatMap(({ use }) => use.disturbs ?? [])
        if (disturb && ids.length > 0 && warnings.length > 0) await confirmDisruptions(run, warnings)
      },
    }),
    defineStep({
      title: 'Grade the lab',
      async perform(run: Run): Promise<void> {
        const lab = new GradedLab(run, rubric, { disturb, commands })
        const marks = await (ids.length > 0 && (await lab.isReachable())
          ? withChecks(run, { disturb: true, ids }, checks => lab.markWith(checks))
          : lab.markWith({ harmless: [], disruptive: [] }))
        if (run.signal.aborted) throw new RunStopped(exitCode.interrupted)
        report({ target: `lab ${run.lab.name} (${basename(run.lab.file)})`, marks })
      },
    }),
  ]
}

const idsOf = (check: RubricCheck): readonly string[] => ('verify' in check ? [check.verify].flat() : [])

/** Lists the commands. Without a terminal, only `--yes` permits them. */
async function askToRun(run: Run, { checks }: Rubric, disturb: boolean): Promise<boolean> {
  const lines = checks.flatMap(check =>
    'run' in check && (disturb || !check.disturbs)
      ? [
          `  ${check.id}, on ${check.on}:`,
          ...check.run
            .trim()
            .split('\n')
            .map(line => `      ${line}`),
        ]
      : [],
  )
  if (lines.length === 0) return false
  const text = printable(['The rubric runs these commands as root:', ...lines].join('\n'))
  if (decide(run.options, 'optional') !== 'ask') run.emit({ type: 'notice', level: 'info', shown: true, text })
  return confirm(run, { about: 'optional', text, prompt: 'Run them?' })
}

/** Lets kubectl work on a control plane. */
const exportKubeconfig = `[ ! -e ${adminConfPath} ] || export KUBECONFIG=${adminConfPath}`

class GradedLab implements GradingTarget {
  readonly #run: Run
  readonly #rubric: Rubric
  readonly #permissions: Permissions
  readonly #objects: ClusterObjects
  /** Hosts, and the cluster, that did not answer; they are not waited for again. */
  readonly #unreachable = new Map<string, unknown>()
  /** A check of `verify` runs once, however many checks of the rubric name it. */
  readonly #verified = new Map<string, ReturnType<typeof runCheck>>()
  #checks: LabChecks = { harmless: [], disruptive: [] }

  constructor(run: Run, rubric: Rubric, permissions: Permissions) {
    this.#run = run
    this.#rubric = rubric
    this.#permissions = permissions
    this.#objects = new ClusterObjects(() => this.#openCluster(), rubric.namespace)
  }

  async markWith(checks: LabChecks): Promise<readonly Mark[]> {
    this.#checks = checks
    // Disruptive checks stop whole workers.
    if (this.#permissions.disturb && this.#rubric.checks.some(check => 'verify' in check && this.isDisruptive(check)))
      await this.#run.gate.consent(await findPodData(this.#run))
    return markChecks(this.#rubric, this)
  }

  isReachable(): Promise<boolean> {
    return this.#requireLab().then(
      () => true,
      () => false,
    )
  }

  isDisruptive(check: RubricCheck): boolean {
    if ('run' in check) return check.disturbs
    const { harmless, disruptive } = this.#checks
    return idsOf(check).some(id => disruptive.some(one => one.id === id) && !harmless.some(one => one.id === id))
  }

  async evaluateCheck(check: RubricCheck, warn: Warn): Promise<string> {
    if (this.#run.signal.aborted) throw new RunStopped(exitCode.interrupted)
    if (this.isDisruptive(check) && !this.#permissions.disturb) throw new NotGraded(needsDisturb)
    if ('get' in check) return this.#objects.evaluate(check, warn)
    if ('as' in check) return checkAccess(check, this.#objects, warn)
    if ('run' in check) return this.#runCommand(check)
    try {
      if ('verify' in check) return await this.#verify(idsOf(check))
      if ('nodePorts' in check) return await checkNodePorts(this.#run, await this.#objects.reader(), check.nodePorts)
      return await checkRequest(this.#run, check, await this.#objects.select({ ...check, get: check.http }))
    } catch (error) {
      // These checks also fail when a host is down, which must not cost points.
      if (error instanceof CheckFailed && !this.#run.signal.aborted) await this.#requireLab()
      throw error
    }
  }

  async #verify(ids: readonly string[]): Promise<string> {
    const known = [...this.#checks.harmless, ...this.#checks.disruptive]
    if (known.length === 0) await this.#requireLab()
    const checks = ids.map(id => {
      const check = known.find(one => one.id === id)
      if (check === undefined) throw new NotGraded(`verify has no check ${id} on this lab`)
      if (check.skip !== undefined) throw new NotGraded(`${id} ${check.skip}`)
      return check
    })
    const seen: string[] = []
    for (const check of checks) {
      const result = this.#verified.get(check.id) ?? runCheck(check, this.#run)
      this.#verified.set(check.id, result)
      const { passed, saw, next } = await result
      expect(passed, `${check.id}: ${saw}`, next)
      seen.push(saw)
    }
    return seen.at(-1) ?? ''
  }

  async #runCommand(check: CheckOf<'run'>): Promise<string> {
    if (!this.#permissions.commands) throw new NotGraded('runs a command: needs your consent, or --yes')
    const hosts = this.#selectHosts(check.on)
    await Promise.all(hosts.map(host => this.#requireHost(host)))
    const results = await Promise.all(hosts.map(async host => ({ host, ...(await this.#runOn(host, check)) })))
    const failed = results.filter(({ passed }) => !passed)
    const saw = (failed[0] ?? results[0])?.saw
    const text = `${formatNameRanges(results.filter(result => result.saw === saw).map(({ host }) => host))}: ${saw}`
    expect(failed.length === 0, text)
    return text
  }

  #selectHosts(pattern: string): readonly string[] {
    const { selected, groups } = this.#run.lab
    try {
      return applyLimit(pattern, selected, groups)
    } catch {
      throw new NotGraded(`${pattern} matches no host of this lab`)
    }
  }

  async #runOn(host: string, { run: script, timeout, expect: wanted }: CheckOf<'run'>) {
    const { connection } = await this.#run.hosts.session(host)
    try {
      const options = { timeoutSeconds: timeout, maxOutputBytes: 1e6, signal: this.#run.signal }
      const { code, signal, stdout } = await connection.exec(`${exportKubeconfig}\nset -e\n${script}`, options)
      return compare({ status: code ?? signal, output: `${stdout}`.trim() }, wanted)
    } catch (error) {
      if (failureOf(error).code !== 'command-timeout') throw error
      await this.#requireHost(host)
      return { passed: false, saw: `timed out after ${timeout} s` }
    }
  }

  async #openCluster(): Promise<ClusterReader> {
    const session = await this.#unlessUnreachable(cluster.name, () => this.#run.hosts.api(cluster))
    if (session.is === 'present') return session.state.reader
    expect(session.is !== 'absent' || !isReadyForManualSetup(this.#run), 'there is no cluster yet')
    throw noCluster(
      this.#run.lab.name,
      adviseUp(this.#run, 'Start it'),
      session.is === 'unknown' ? session.why : undefined,
    )
  }

  async #requireLab(): Promise<void> {
    await Promise.all(this.#run.lab.hosts.map(({ name }) => this.#requireHost(name)))
    const reader = await this.#openCluster()
    await this.#unlessUnreachable(cluster.name, () => requireReady(reader))
  }

  async #requireHost(host: string): Promise<void> {
    await this.#unlessUnreachable(host, async () => {
      const { connection } = await this.#run.hosts.session(host)
      await connection.exec('true', { reads: true, timeoutSeconds: 20, signal: this.#run.signal })
    })
  }

  async #unlessUnreachable<T>(name: string, work: () => Promise<T>): Promise<T> {
    if (this.#unreachable.has(name)) throw this.#unreachable.get(name)
    return work().catch(error => {
      this.#unreachable.set(name, error)
      throw error
    })
  }
}
