/** The end of `up` and `restore`: the addresses of each app, and the verdict on it. */
import { isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import type { Catalog } from '../../../kube/manifest/catalog.ts'
import { showProblem } from '../../../kube/manifest/judge/problem.ts'
import { servicesOf } from '../../../kube/manifest/judge/snapshot.ts'
import { toError, toJson, type Verdict } from '../../../kube/manifest/judge/verdict.ts'
import { requiresApp } from '../../../kube/manifest/pipeline.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import { ranks, suggestForward } from '../../steps/access/what-now.ts'
import { keyOfAdvice } from '../check/finding.ts'
import { type AppPort, listPorts, type Response } from '../observe/addresses.ts'
import { summarizeTests } from '../observe/app-test/summary.ts'
import { awaitVerdicts, type Judged } from '../observe/await-verdicts.ts'
import { forwardByName } from './planned-addresses.ts'

const title = 'Check the apps'

/** Lets a run succeed only if its apps work. Only an app's own test may change something, and not after a restore. */
export const checkApps = ({ isRestore = false } = {}): Step =>
  defineStep({
    title,
    judges: true,
    async perform(run) {
      const { check, onlyRoles } = run.options
      if (check || run.hosts.isPartial || onlyRoles?.includes(manifests.name) === false) return
      if (isRestore) run.ending.isRepeatable = false
      const scope = isRestore ? 'reads' : 'all'
      const judged = await awaitVerdicts(run, scope, (app, catalog) => findFailedWait(run, app, catalog) !== undefined)
      const unreported: Verdict[] = []
      for (const each of judged) {
        const { verdict } = each
        const { app, catalog } = each.snapshot
        const failed = findFailedWait(run, app, catalog)
        if (failed === undefined) unreported.push(verdict)
        else if (failed !== app) run.ending.warn(`${app} was not deployed, because it requires ${failed}.`)
        await printAddresses(run, { ...each, verdict: failed === app ? { ...verdict, state: 'fails' } : verdict })
      }
      summarizeTests(run, unreported)
      await reportVerdicts(run, unreported)
    },
  })

/** This app, or one that it requires, if the wait for its objects has reported a failure already. */
function findFailedWait({ ending }: Run, app: string, catalog: Catalog): string | undefined {
  const failed = catalog.objects
    .filter(({ place }) => ending.reportedFailures.some(failure => failure.place === place))
    .flatMap(({ bundle }) => bundle.system ?? [])
  return failed.includes(app) ? app : failed.find(other => requiresApp(catalog, app, other))
}

async function reportVerdicts(run: Run, verdicts: readonly Verdict[]): Promise<void> {
  for (const { app, problems } of verdicts)
    for (const warning of problems.filter(problem => !isError(problem) && !problem.isPending)) {
      const message = showProblem(warning)
      run.ending.warn(`${app}: ${message}\n${warning.next}`, { key: keyOfAdvice({ ...warning, message }) })
    }
  const failing = verdicts.filter(({ state }) => state === 'fails')
  if (failing.length > 0)
    return withPlay(run, title, [cluster.name], async () => {
      for (const verdict of failing) {
        const { failure } = toError(verdict)
        const resource = { play: title, host: cluster.name, role: '', kind: 'app', id: verdict.app }
        run.results.count(cluster.name, 'failed')
        run.emit({
          type: 'resource.end',
          ...resource,
          outcome: 'failed',
          changes: [],
          seconds: 0,
          failure,
          goesOn: true,
        })
      }
    })
  const unknown = verdicts.find(({ state }) => state === 'unknown')
  if (unknown && run.ending.reportedFailures.length === 0) throw toError(unknown)
}

/** Prints the best address of the app; with `--verbose`, all. */
async function printAddresses(run: Run, { snapshot, verdict, responses: all }: Judged): Promise<void> {
  const { app } = snapshot
  const responses = all.filter(({ route }) => !route?.isInner)
  const ports = listPorts(snapshot)
  const forwards = servicesOf(snapshot)
    .slice(0, 5)
    .flatMap(({ service }) => describeForward(run, service, ports))
  const lines = [
    `App ${app}:`,
    ...(responses.length > 0 ? responses.map(describeResponse) : forwards),
    ...responses.flatMap(({ command }) => (command ? `without /etc/hosts: ${command}` : [])).slice(0, 1),
    ...new Set(responses.flatMap(({ browserUrl }) => (browserUrl ? `${browserUrl} in a browser` : []))),
  ]
  const label = `app ${app}`
  run.ending.note(lines.join('\n'), { entry: { kind: 'detail', key: label }, data: { verdict: toJson(verdict) } })
  const [best, ...others] = responses.toSorted((one, other) => rankAddress(one) - rankAddress(other))
  run.ending.summarize(label, best ? describeBest(best, others) : (forwards[0] ?? 'has no address'), 3)
  if (best?.browserUrl || best?.isForwarded) await suggestForward(run)
  run.ending.suggest(commandFor(run.lab, 'logs', app), 'for its logs', ranks.logs)
}

/** Best is an address that serves a page; then a name for the browser; last, one that needs a line in /etc/hosts. */
const rankAddress = ({ outcome, browserUrl, needsHostsFile }: Response): number =>
  (outcome.isFailure ? 20 : (outcome.status ?? 400) < 400 ? 0 : 10) + (browserUrl ? 0 : needsHostsFile ? 2 : 1)

const describeResponse = ({ url, remark, outcome }: Response): string => `${url}${remark} (${outcome.text})`

/**
 * Of ports that are not HTTP, none is known to be the one that clients use, so a few are named. So is each
 * LoadBalancer, because its port may differ from the manifest's.
 */
function describeBest(best: Response, others: readonly Response[]): string {
  const isBalanced = ({ backend, route }: Response): boolean =>
    backend?.service.spec.type === 'LoadBalancer' && !route?.target
  const shown = [best, ...others.filter((other, index) => isBalanced(other) || (!best.route && index < 2))]
  const hidden = others.length + 1 - shown.length
  const lines = shown.map(({ url, browserUrl, needsHostsFile, remark, outcome, route, via }) => {
    const isPage = route && (route.target || shown.length === 1)
    const address = isPage ? (browserUrl ?? (needsHostsFile ? url + remark : url)) : `${url} for ${via.description}`
    return `${address} (${outcome.text})`
  })
  return lines.join('\n') + (hidden > 0 ? `; ${hidden} more with --verbose` : '')
}

function describeForward(run: Run, service: Service, ports: readonly AppPort[]): readonly string[] {
  const first = ports.find(port => port.service === service)
  if (!first || (service.spec.clusterIP ?? 'None') === 'None') return []
  return forwardByName(run, [{ service, port: first.port.port }]).map(
    ({ address, command }) => `${first.scheme ? `${first.scheme}://` : ''}${address}, after: ${command}`,
  )
}
