import { appendFileSync } from 'node:fs'
import type { Connection } from '../../engine/connection/connection.ts'
import type { ExitCode } from '../../engine/errors.ts'
import { calledAs, programIn } from '../../engine/inventory/called-as.mjs'
import { commandFor, type LabSelection } from '../../engine/inventory/command-for.ts'
import type { Options } from '../../engine/play/arguments/options.ts'
import type { OnAnswers, RunDependencies, RunOptions } from '../../engine/play/context.ts'
import { type PlaybookContext, perform } from '../../engine/play/playbook.ts'
import { backupsFact } from '../../engine/play/run/run.ts'
import { askPassphrase } from '../../engine/play/secrets/operator-secrets.ts'
import { sudoPassword } from '../../engine/play/secrets/sudo-passwords.ts'
import type { ProviderContext } from '../../engine/provider/provider.ts'
import type { HostLoss, Reporter } from '../../engine/report/events.ts'
import type { Output } from '../../engine/report/failures.ts'
import { failureReporter, type ReporterEnvironment, reportersFor } from '../../engine/report/reporters.ts'
import { quote } from '../../engine/shell/quote.ts'
import { useDigestKey } from '../../engine/shell/secret.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { etcdRestoredFact } from '../../kube/backup/webhooks.ts'
import { surveyFact } from '../../kube/control-plane/survey.ts'
import { buildEnvironmentFact } from '../../kube/images/build.ts'
import { builtNamesFact, earlierNamesFact } from '../../kube/images/built-names.ts'
import { loadedImagesFact } from '../../kube/images/loaded.ts'
import { mixedBuildsFact } from '../../kube/images/mixed-builds.ts'
import { platformFact } from '../../kube/images/platform.ts'
import { cachedRegistriesFact } from '../../kube/images/public-in-registry.ts'
import { softwareFact } from '../../kube/lab-versions.ts'
import { adoptedFact } from '../../kube/manifest/adoption.ts'
import { fileNodesFact } from '../../kube/manifest/file-nodes.ts'
import { gatewayCrdsFact } from '../../kube/manifest/gateway/crds.ts'
import { serviceSubnetFact } from '../../kube/nodes/service-subnet.ts'
import { uploadRemovalFact } from '../../kube/registry/builds.ts'
import { registryFact } from '../../kube/registry/identity.ts'
import { sourceFact } from '../../kube/source.ts'
import { selectedAppFact, systemsFact } from '../../kube/systems/system.ts'
import { upgradeFact } from '../../kube/upgrade/plan.ts'
import { hostResolver } from '../../providers/local/resolver.ts'
import { setsClocksFact } from '../../roles/base/clock.ts'
import { hostsStayFact } from '../../roles/base/originals.ts'
import { resolverFact } from '../../roles/base/resolver.ts'
import { localHostsFact } from '../../roles/containerd/drop-ins.ts'
import { builderFact } from '../../roles/images/builder.ts'
import { keptTagFact } from '../../roles/images/role.ts'
import { healthOnlyFact, prunedFact, writesFact } from '../../roles/manifests/role.ts'
import { leavingNodesFact } from '../../roles/nfs-server/role.ts'
import { announcesDefaultRangeFact, hasOwnNetwork } from '../../systems/metallb/pool.ts'
import { keepsMetalLbFact } from '../../systems/metallb/presence.ts'
import { backupsOf } from '../commands/backup/loss-prompt.ts'
import type { Mode } from '../commands/command.ts'
import { adviseRecovery } from '../commands/status/recovery.ts'
import type { WatchRound } from '../commands/up/watch.ts'
import { buildOf, locateLab } from '../identity/locate.ts'
import { providerFor } from '../inventory/providers.ts'
import { keepUserImages } from '../migrations/03-image-tags.ts'
import { credentialFacts } from '../steps/access/credentials.ts'
import { keepMetalLb } from '../steps/cluster/metallb.ts'
import { recoverCheckpoints } from '../steps/hosts/state-folder.ts'
import { withLabParts } from '../steps/sources/parts.ts'
import { fillsExportFact } from '../steps/storage/export-move.ts'
import { foldNewParts } from './fold-rule.ts'
import { type Invocation, type LoadedLab, loadLab, type StepsOfRun } from './load-lab.ts'
import { argvOfPlan, optionsOfPlan, optionsToSave, type PlanRuns, performPlan, planKey, readPlan } from './plan.ts'
import { wordings } from './wordings.ts'

/** Facts that steps of the lab provide to roles, whatever runs on it. */
const labFacts = [
  sourceFact,
  registryFact,
  uploadRemovalFact,
  platformFact,
  builderFact,
  leavingNodesFact,
  buildEnvironmentFact,
  surveyFact,
  serviceSubnetFact,
  upgradeFact,
  fillsExportFact,
  etcdRestoredFact,
  healthOnlyFact,
  adoptedFact,
  fileNodesFact,
  gatewayCrdsFact,
  softwareFact,
  loadedImagesFact,
  cachedRegistriesFact,
  builtNamesFact,
  earlierNamesFact,
  keptTagFact,
  keepsMetalLbFact,
  mixedBuildsFact,
]

export async function runPlaybook(invocation: Invocation, steps: StepsOfRun): Promise<ExitCode> {
  const { name, about, mode, options: given, io: environment } = invocation
  const { round } = mode
  const plan = given.plan === undefined ? undefined : await readPlan(given.plan, name)
  const options = {
    ...(plan ? optionsOfPlan(given, plan) : given),
    ...(mode.report ? { check: true } : {}),
  }
  if (plan || options.out) useDigestKey(planKey())
  const { stdout, stderr } = environment
  const loaded = await loadLab({ ...invocation, options }, steps, given.plan)
  const { lab, traits } = loaded
  const mayChange = !mode.readOnly
  const asked = { inventory: options.isDefaultInventory ? undefined : options.inventory, source: options.source }
  // A partly applied plan is out of date, so the resume command runs its playbook without --plan.
  const argv = plan ? argvOfPlan(environment.argv, plan) : environment.argv
  // It may be resumed in another terminal.
  const namesLab = options.isFromVariable && !options.isImpliedInventory && (about.uses?.includes('inventory') ?? true)
  const command = commandOf(name, argv, namesLab ? ['--inventory', options.inventory] : [])

  const recap = Boolean(mode.recap || traits.buildsLab)
  const reporters = environment.reporters ?? (await openReporters(mode, { ...options, recap }, asked, environment))
  const withExecLog = await execLog(options.execLog)
  // An interrupted read-only run loses nothing, and with --json the output is still read.
  const silent = !mayChange || options.check || options.json
  const stdoutClosed = watchStdoutClosed(stdout, () => silent || stderr.write(brokenPipeMessage(command)))

  const skipsRoles = options.skip !== undefined
  const build = buildOf({ ...mode, ...traits, playbook: name, steps: loaded.steps, command, asked, skipsRoles })
  const leaseOn = (loaded.hasCluster ? lab.groups.get(controlPlaneGroup) : lab.groups.get('all')?.slice(0, 1)) ?? []
  const optional = loaded.hasCluster ? [] : leaseOn.filter(host => !lab.selected.includes(host))
  const retrySeconds = mode.patienceSeconds ?? 30
  const { onlyRoles } = loaded
  const run = (
    options: Options,
    more: Partial<Pick<PlaybookContext, 'reporters' | 'warnings'>> & Pick<RunOptions, 'permits'>,
  ) =>
    perform(
      {
        name,
        steps: [
          recoverCheckpoints(mayChange && !options.check),
          keepUserImages({ isUpdate: mode.isUpdate === true }),
          keepMetalLb(),
          ...withLabParts([...loaded.prelude, ...loaded.steps], mayChange && !options.check),
        ],
        exclusive: mayChange,
        report: mode.report,
        build,
        ...(traits.buildsLab && { foldRuleFor: foldNewParts, adviseRecovery }),
      },
      {
        // The mirror serves only what a cluster needs.
        lab: {
          ...lab,
          source: loaded.hasCluster ? (options.source ?? lab.source) : 'upstream',
          asked: { ...asked, isImplied: options.isImpliedInventory },
        },
        options: {
          ...options,
          traits,
          ...(more.permits && { permits: more.permits }),
          ...(onlyRoles && { onlyRoles }),
          ...(mode.buildsLab && !round && { planLosses: () => planLosses({ ...invocation, options }, steps) }),
        },
        reporters: more.reporters ?? reporters,
        warnings: more.warnings ?? loaded.warnings,
        locate: search =>
          locateLab(search, {
            ...traits,
            yes: options.yes,
            isNamed: options.isNamedInventory === true,
            recover: mode.recover,
          }),
        command,
        ...(mode.quiet ? {} : { stdoutClosed }),
        leaseOn,
        facts: [...labFacts, ...credentialFacts(loaded.systems)],
        known: initialFacts(loaded, options),
        filesChanged: round?.filesChanged,
        async provider(context) {
          const provider = await providerFor(context, loaded.systems)
          return mode.wrapProvider?.(provider, context.lab) ?? provider
        },
        connect: (context, signal) =>
          createConnector(context, { options, retrySeconds, optional, withExecLog, signal, round }),
        ...createAnswerRecorder(environment.env.ANDAMIO_RECORD_ANSWERS),
      },
    )
  if (given.plan === undefined || plan === undefined) return run(options, {})
  const runs: PlanRuns = {
    check: reporters => run({ ...options, check: true }, { reporters, warnings: [] }),
    apply: permits => run(options, { permits }),
  }
  return performPlan(given.plan, plan, runs, text => stderr.write(text))
}

/** The losses that `--check` finds now. A plan that fails has those up to its failure: the run asks for others later. */
async function planLosses(invocation: Invocation, steps: StepsOfRun): Promise<readonly HostLoss[]> {
  const { plan: _, execLog: __, ...options } = invocation.options
  const losses: HostLoss[] = []
  const collector: Reporter = {
    on: event => event.type === 'notice' && event.loss && losses.push(event.loss),
    close: () => undefined,
  }
  await runPlaybook(
    { ...invocation, options: { ...options, check: true }, io: { ...invocation.io, reporters: [collector] } },
    steps,
  )
  return losses
}

async function openReporters(
  mode: Mode,
  options: Options & { readonly recap: boolean },
  asked: LabSelection,
  environment: ReporterEnvironment,
): Promise<PlaybookContext['reporters']> {
  if (mode.quiet) return [failureReporter(environment)]
  const { limit, only, skip, out } = options
  const fix = commandFor({ asked: { ...asked, limit, only, skip, var: options.var } }, 'up')
  const reports = {
    ...options,
    wordings,
    repeats: mode.round?.repeats,
    ...(mode.report === 'drift' && { drift: { quiet: options.extra.quiet === true, fix } }),
    findings: mode.report === 'findings',
    ...(out ? { planFile: { file: out, asked: optionsToSave(options) } } : {}),
  }
  return reportersFor(reports, environment)
}

const initialFacts = (
  { lab, systems, hasCluster, app, isPruned }: LoadedLab,
  { check }: Options,
): Readonly<Record<string, unknown>> => ({
  [backupsFact]: hasCluster ? backupsOf : undefined,
  [systemsFact]: systems,
  [selectedAppFact]: app,
  [prunedFact]: isPruned,
  [writesFact]: !check,
  [setsClocksFact]: ['local', 'multipass', 'vagrant'].includes(lab.provider),
  [hostsStayFact]: lab.provider === 'static' || (lab.provider === 'vagrant' && 'folder' in lab.settings),
  [announcesDefaultRangeFact]: hasOwnNetwork(lab.provider),
  [localHostsFact]: lab.provider === 'local',
  [resolverFact]: lab.provider === 'local' ? hostResolver() : null,
})

/** Printed at once, because the user no longer sees where the run stops. */
const brokenPipeMessage = (command: string): string =>
  'The output of this run is no longer read (EPIPE). It finishes the current tasks and ends (exit 130).\n' +
  `To resume: ${command}\n`

/** Opens the exec log before the run starts, even if no command is run on a host. */
async function execLog(file: string | undefined): Promise<ConnectionWrapper> {
  if (file === undefined) return connection => connection
  const { openExecLog } = await import('../../engine/connection/exec-log.ts')
  return openExecLog(file)
}

/** For test/hosts/pristine.e2e.ts: every probe's answer goes to a file, one JSON line each. */
function createAnswerRecorder(file: string | undefined): { onAnswers?: OnAnswers } {
  if (!file) return {}
  return {
    onAnswers(target, answers) {
      for (const [{ kind, id }, answer] of answers)
        appendFileSync(file, `${JSON.stringify({ target, kind, id, answer })}\n`)
    },
  }
}

/** The command line as it can be copied into a shell. */
export function commandOf(name: string, argv: readonly string[], flags: readonly string[] = []): string {
  return [calledAs(name, argv), ...[...flags, ...programIn(argv).args].map(quote)].join(' ')
}

/**
 * Returns a signal that aborts when `stdout` is no longer writable. Calls `onEpipe` if the reader has closed the pipe,
 * as `head` does. `watchOutput` reports other errors.
 */
export function watchStdoutClosed(stdout: Output, onEpipe: () => void): AbortSignal {
  const controller = new AbortController()
  stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (controller.signal.aborted) return
    if (error.code === 'EPIPE') onEpipe()
    controller.abort()
  })
  return controller.signal
}

/** Wraps a connection. */
export type ConnectionWrapper = (connection: Connection) => Connection

export interface ConnectorOptions {
  readonly options: Options
  /** Seconds to retry a host that refuses or does not answer. */
  readonly retrySeconds: number
  /** Hosts without which the run can go on: they get one attempt, until they have answered. */
  readonly optional?: readonly string[]
  /** Logs every command. */
  readonly withExecLog: ConnectionWrapper
  readonly signal: AbortSignal
  /** Under `--watch`. */
  readonly round?: WatchRound | undefined
}

/**
 * Opens SSH connections and reports every retry. Hosts share their keys, so a passphrase is asked for once. In check
 * mode each connection refuses commands that change something.
 */
export function createConnector({ emit }: ProviderContext, parts: ConnectorOptions): RunDependencies['connect'] {
  const { options, withExecLog, signal, round } = parts
  const loading = lazily(async () => {
    const [{ connectSsh }, { connectWithReconnect, ReadOnlyConnection }, { KeyRing }] = await Promise.all([
      import('../../engine/connection/ssh.ts'),
      import('../../engine/connection/reconnect.ts'),
      import('../../engine/connection/ssh-keys.ts'),
    ])
    const gated = (connection: Connection) => (options.check ? new ReadOnlyConnection(connection) : connection)
    return {
      connectSsh,
      reconnecting: connectWithReconnect,
      keys: new KeyRing(file => askPassphrase(file, signal)),
      wrap: (connection: Connection) => gated(withExecLog(connection)),
    }
  })
  return async (host, { endpoint }): Promise<Connection> => {
    const { connectSsh, reconnecting, keys, wrap } = await loading()
    const password = endpoint.sudoPassword === undefined ? undefined : await sudoPassword(endpoint.sudoPassword)
    let retrySeconds = parts.optional?.includes(host) ? 0 : parts.retrySeconds
    const connect = () =>
      connectSsh(host, endpoint, {
        sudoPassword: password,
        keys,
        acceptNewHostKeys: options.acceptNewHostKeys,
        retrySeconds,
        signal,
        onRetry: detail =>
          retrySeconds > 0 &&
          emit({ type: 'wait', host, what: 'its sshd', detail, limitSeconds: retrySeconds, seconds: 0 }),
      })
    const connection = await reconnecting(
      round ? () => round.reuseConnection(JSON.stringify([host, endpoint]), connect) : connect,
    )
    retrySeconds = parts.retrySeconds
    return wrap(connection)
  }
}

/** Created on first use: a check of a lab that does not exist needs no SSH. */
function lazily<T>(load: () => Promise<T>): () => Promise<T> {
  let loaded: Promise<T> | undefined
  return () => {
    loaded ??= load()
    return loaded
  }
}
