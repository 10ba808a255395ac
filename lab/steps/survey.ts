import { setTimeout as sleep } from 'node:timers/promises'
import { AndamioError } from '../../engine/errors.ts'
import { retiredHosts, sharedTarget } from '../../engine/play/hosts.ts'
import type { Run } from '../../engine/play/run.ts'
import type { Step } from '../../engine/play/step.ts'
import type { Failure } from '../../engine/report/events.ts'
import { type Answer, present, unknown } from '../../engine/resource/resource.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import {
  describeHealth,
  type EtcdMember,
  externalEtcdHostsOf,
  hasQuorum,
  readMembers,
} from '../../kube/control-plane/etcd.ts'
import {
  answeredIn,
  type Evidence,
  evidenceScript,
  type Findings,
  isComplete,
  parseEvidence,
  refuseLostKeys,
  refuseSurvey,
  type Survey,
  summarize,
  surveyFact,
  twoClusters,
} from '../../kube/control-plane/survey.ts'
import {
  isStacked,
  refuseForeignMembers,
  refuseLostData,
  refuseOrphanedData,
  refuseWithoutEtcd,
  staysStacked,
  withExternalEtcd,
  withKeysAsData,
} from '../../kube/control-plane/topology.ts'
import { readerOf } from '../../kube/nodes/target.ts'
import { refuseUnpinned } from '../../kube/upgrade/plan.ts'
import { agreesToRepair } from './manual-changes.ts'

const title = 'Survey the control plane'

/**
 * Asks every host of the control plane what it has, and tells the roles which are members, which must join or leave,
 * and whether a cluster is to be founded. Refuses what would lose the quorum or found a second cluster. Changes nothing.
 */
export const surveyControlPlane = (): Step => ({
  title,
  roles: [],
  groups: [],
  plays: [title],
  tells: [surveyFact],
  async perform(run: Run): Promise<void> {
    const began = performance.now()
    const hosts = run.lab.groups.get(controlPlaneGroup) ?? []
    run.emit({ type: 'play.start', play: title, hosts })
    const findings = await readEvidence(run, hosts)
    const survey = await surveyTopology(run, findings)
    if (survey.members.length === 0) refuse(await controlPlaneLeft(run))
    refuse(refuseUnpinned(run.view(sharedTarget), survey.version))
    run.tell(surveyFact, survey)
    const isEarlier = membersOf(findings, survey).some(({ isAdopted }) => !isAdopted) && survey.members.length === 1
    if (!isEarlier) refuse(refuseLostKeys(survey))
    else if (!(await agreesToRepair(run, refuseLostKeys(survey))))
      run.tell(surveyFact, { ...survey, managesSettings: false })
    run.emit({ type: 'play.end', play: title, seconds: (performance.now() - began) / 1000 })
  },
})

export function refuse(failure: Failure | undefined): void {
  if (failure) throw new AndamioError(failure)
}

async function readEvidence(run: Run, hosts: readonly string[]): Promise<Findings> {
  const read = async (host: string): Promise<Answer<Evidence>> => {
    const answer = await run.reach().readOn(host, evidenceScript(), 60)
    return answer.is === 'present' ? present(parseEvidence(answer.state)) : answer
  }
  return new Map(
    await Promise.all(
      hosts.map(async host => [host, await read(host).catch(error => unknown(error.message))] as const),
    ),
  )
}

const membersOf = (findings: Findings, { members }: Survey): readonly Evidence[] =>
  answeredIn(findings).filter(({ host }) => members.includes(host))

/** A lab keeps the topology with which it was founded: only a restore changes it. */
async function surveyTopology(run: Run, findings: Findings): Promise<Survey> {
  const hosts = externalEtcdHostsOf(run.reach())
  if (hosts.length === 0 || isStacked(run.lab.name, findings)) {
    refuse(refuseWithoutEtcd(findings))
    if (hosts.length > 0) run.emit({ type: 'notice', level: 'warning', text: staysStacked })
    return surveyControlPlanes(run, findings, true)
  }
  const [survey, ofEtcd] = await Promise.all([
    surveyControlPlanes(run, withKeysAsData(findings), false),
    readEvidence(run, hosts),
  ])
  refuse(refuseForeignMembers(run.lab.name, ofEtcd))
  const etcd = await surveyMembers(run, ofEtcd, { asks: true })
  refuse(refuseLostData(survey, etcd))
  if (survey.isNew && !answeredIn(findings).some(({ isUnfinished }) => isUnfinished))
    refuse(await refuseOrphanedData(readerOf(run.reach()), etcd))
  return withExternalEtcd(survey, etcd)
}

/** For commands that replace or remove an external etcd. Throws `foreign-cluster`. */
export async function refuseForeignEtcd(run: Run): Promise<void> {
  refuse(refuseForeignMembers(run.lab.name, await readEvidence(run, externalEtcdHostsOf(run.reach()))))
}

/** Stacked etcd is asked only if it has, or will have, several members. */
async function surveyControlPlanes(run: Run, findings: Findings, haveEtcd: boolean): Promise<Survey> {
  const byFiles = summarize(run.lab.name, findings)
  const isSeveral = findings.size > 1
  const mayBeSeveral = isSeveral || byFiles.hasProxy
  const switches = mayBeSeveral && membersOf(findings, byFiles).some(({ usesProxy }) => usesProxy !== isSeveral)
  const survey = await surveyMembers(run, findings, { asks: haveEtcd && mayBeSeveral, shrinks: switches && !isSeveral })
  const isDemoted = survey.leavers.some(
    ({ name }) => run.lab.groups.get('workers')?.includes(name) && !findings.has(name),
  )
  if (run.limited && (switches || isDemoted)) refuse(needsAllHosts)
  return survey
}

/** `asks` compares the hosts with the members that their etcd lists. With `shrinks`, some of those are known to leave. */
async function surveyMembers(
  run: Run,
  findings: Findings,
  { asks, shrinks = false }: { readonly asks: boolean; readonly shrinks?: boolean },
): Promise<Survey> {
  const byFiles = summarize(run.lab.name, findings)
  const answered = membersOf(findings, byFiles).length
  const changes = answered === byFiles.members.length && (answered < findings.size || shrinks)
  const etcd = asks && answered > 0 ? await askEtcd(run, byFiles.members, changes && !run.options.check) : undefined
  const survey = summarize(run.lab.name, findings, etcd?.is === 'present' ? etcd.state : undefined)
  const unlisted = byFiles.members.filter(host => !survey.members.includes(host))
  const theirs = await readMembers(readerOf(run.reach()), unlisted)
  if (theirs.is === 'present' && hasQuorum(theirs.state))
    refuse(twoClusters(unlisted.join(', '), survey.members.join(', ')))
  const addressOf = (host: string) => run.view(host).lab.addressOf(host).value
  refuse(refuseSurvey(survey, findings, changes || survey.leavers.length > 0 ? etcd : undefined, addressOf))
  return survey
}

const quorumLimitSeconds = 240

/** Hosts that have just been started need a while to elect a leader. */
async function askEtcd(run: Run, hosts: readonly string[], waits: boolean): Promise<Answer<readonly EtcdMember[]>> {
  const end = performance.now() + quorumLimitSeconds * 1000
  for (;;) {
    const etcd = await readMembers(readerOf(run.reach()), hosts)
    if (!waits || (etcd.is === 'present' && hasQuorum(etcd.state)) || performance.now() > end) return etcd
    const detail = etcd.is === 'present' ? describeHealth(etcd.state) : 'it does not answer'
    run.reach().waiting(hosts[0] ?? '', 'a quorum of etcd', quorumLimitSeconds, detail)
    await sleep(2000, undefined, { signal: run.signal })
  }
}

const needsAllHosts: Failure = {
  code: 'needs-left-out',
  message: 'The group control-plane has changed, which concerns every node',
  place: '--limit',
  next: 'Run up once without --limit and --only.',
}

/** A new cluster must not be founded while the lab's control plane is on a host that has left the group. */
async function controlPlaneLeft(run: Run): Promise<Failure | undefined> {
  const controlPlanes = run.lab.groups.get(controlPlaneGroup) ?? []
  const workers = (run.lab.groups.get('workers') ?? []).filter(
    host => !controlPlanes.includes(host) && !run.options.takeOver?.includes(host),
  )
  const found = answeredIn(await readEvidence(run, workers))
  const demoted = found.filter(worker => isComplete(run.lab.name, worker)).map(({ host }) => host)
  const left = [...demoted, ...(found.some(({ hasKubelet }) => hasKubelet) ? retiredHosts(run) : [])]
  if (left.length === 0) return undefined
  return {
    code: 'control-plane-left',
    message: `No host of the group control-plane has the lab's cluster, which may be on ${left.join(' or ')}`,
    cause: 'Founding a second cluster would lose the first.',
    next: 'Move a control plane in two runs: add two hosts to the group, then remove the others.',
  }
}
