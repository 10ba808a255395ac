import { Writable } from 'node:stream'
import { type ExitCode, usageError } from '../../../engine/errors.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import { describeWaysIn } from '../../apps/deploy/planned-addresses.ts'
import { checkApps } from '../../apps/deploy/report.ts'
import { remindOfDefects } from '../../migrations/06-known-defects.ts'
import { whatNow } from '../../steps/access/what-now.ts'
import { remindOfDrill } from '../../steps/hosts/state-folder.ts'
import { requestUpdate } from '../../steps/sources/update.ts'
import type { Call, LabContext } from '../command.ts'
import type { OwnRequests } from './own-requests.ts'
import type { Follower } from './watch.ts'

export async function up(call: Call): Promise<ExitCode> {
  const options = await call.selectLab({ buildsLab: true, changesLab: !call.options.check })
  refuseContradictions(options)
  const mode = { buildsLab: true, app: options.values.app, isUpdate: options.extra.update === true }
  if (!options.extra.watch) return call.onLab(mode, listSteps, { options })
  const [{ repeatOnChanges }, { OwnRequests }] = await Promise.all([import('./watch.ts'), import('./own-requests.ts')])
  using requests = new OwnRequests()
  return await repeatOnChanges(
    round => call.onLab({ ...mode, round }, listSteps, { options }),
    text => call.io.stderr.write(`${text}\n`),
    options.check ? undefined : await createFollower(call, options, requests),
  )
}

/** The playbook's steps, between the reminders and the verdict on the apps. */
async function listSteps({ options, stepsFor }: LabContext): Promise<readonly Step[]> {
  const update = options.extra.update ? [requestUpdate(options)] : []
  const ending = [whatNow(options), describeWaysIn(), checkApps()]
  return options.values.app === undefined
    ? [remindOfDrill(), ...update, ...(await stepsFor('build')), remindOfDefects(), ...ending]
    : [...(await stepsFor(options.extra.watch ? 'watch' : 'app')), ...ending]
}

/** Between rounds, a run that only reads follows the app. The round has reported whatever stops it. */
async function createFollower(
  { io, onLab }: Call,
  { execLog: _, ...options }: Options,
  requests: OwnRequests,
): Promise<Follower> {
  const [{ followApp }, { LogProgress }] = await Promise.all([import('./follow-app.ts'), import('../logs/logs.ts')])
  const onlyNews = { since: performance.now(), isHidden: requests.isLoggedBy }
  const selection = { progress: new LogProgress(), ...(!options.verbose && !options.json && onlyNews) }
  const stderr = new Writable({ write: (_chunk, _encoding, done) => done() })
  const silent = { argv: io.argv, env: io.env, stdout: io.stdout, stderr }
  const output = { logs: options.json ? io.stderr : io.stdout, status: io.stderr, env: io.env }
  return async (round, following) => {
    const steps = () => [followApp(options.values.app ?? '', following, selection, output)]
    await onLab({ readOnly: true, quiet: true, patienceSeconds: 0, round }, steps, { options, io: silent })
  }
}

function refuseContradictions(options: Options): void {
  const { app, watch } = options.extra
  if (watch && !app) throw usageError({ message: '--watch requires --app', next: 'name the app: --app NAME --watch' })
  const other = (['limit', 'out', 'plan'] as const).find(flag => options[flag] !== undefined)
  if (app && other)
    throw usageError({ message: `--app and --${other} exclude each other`, next: 'leave out one of the two' })
  if (watch && options.pruneData)
    throw usageError({
      message: '--watch and --prune-data exclude each other',
      cause: 'saving a half-edited file would delete data',
      next: 'leave out one of the two',
    })
}
