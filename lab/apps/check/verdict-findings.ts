/** What the judge finds in the files. Whatever fails in their snapshot fails in any cluster that runs them. */
import { errorIf, isError } from '../../../engine/errors.ts'
import { type AnyObject, refOf } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { snapshotFiles } from '../../../kube/manifest/judge/files.ts'
import { type AppProblem, showProblem } from '../../../kube/manifest/judge/problem.ts'
import { mayGetOtherPods } from '../../../kube/manifest/judge/service-rules.ts'
import { appOf, narrow } from '../../../kube/manifest/judge/snapshot.ts'
import { judge } from '../../../kube/manifest/judge/verdict.ts'
import { isManagedByLab } from '../../../kube/manifest/ownership.ts'
import { podSpecOf, podTemplatePath, valuesAt } from '../../../kube/manifest/references.ts'
import { selectorOf, showSelector } from '../../../kube/manifest/selectors.ts'
import type { Finding } from './finding.ts'
import { type PlannedNode, selectNodes } from './scheduling.ts'
import { maySelectOthers } from './services.ts'

/** The findings about Services and workloads, and the Ingress objects that fail, whose missing backends are reported as such. */
export function judgeFiles(catalog: Catalog, objects: readonly Declared[], entry: PlannedNode | undefined) {
  const mayRunOnEntry = ({ object }: Declared): boolean =>
    podTemplatePath(object) !== undefined &&
    (!entry || selectNodes(object, [entry]).length > 0 || valuesAt(podSpecOf(object), 'hostNetwork').includes(true))
  function listProblems(others?: readonly AnyObject[]): readonly AppProblem[] {
    const lab = snapshotFiles(catalog, others)
    return [...Map.groupBy(objects, appOf)].flatMap(
      ([app, own]) => judge({ ...narrow(lab, app), entersAtOtherNode: !own.some(mayRunOnEntry) }).problems,
    )
  }

  function toFinding(problem: AppProblem, declared: Declared): Finding | [] {
    const { message, next, path = [], policies } = problem
    const isOfSelector = path.includes('selector')
    if (isOfSelector && maySelectOthers(declared, catalog)) return []
    const words = showSelector(selectorOf(declared.object)).match(/[\w./-]+/g) ?? []
    const isResolved = async (reader: ClusterReader) =>
      !listProblems(await listOthers(reader, catalog, declared)).some(other => other.message === message)
    return {
      declared,
      path,
      message: showProblem(problem),
      next,
      severity: errorIf(isError(problem) && !mayGetOtherPods(declared, catalog)),
      ...(isOfSelector && { missing: ['containers', ...words], isResolved }),
      ...(policies && { omit: policies.map(({ kind, metadata }) => `${kind}/${metadata.name}`), isResolved }),
    }
  }
  const problems = listProblems().flatMap(problem => (problem.declared ? { problem, declared: problem.declared } : []))
  const { ingresses = [], others = [] } = Object.groupBy(problems, ({ declared }) =>
    declared.ref.kind === 'Ingress' ? 'ingresses' : 'others',
  )
  return {
    findings: others.flatMap(({ problem, declared }) => toFinding(problem, declared)),
    failing: ingresses.map(({ declared }) => declared),
  }
}

/** What a cluster has besides the files. The pods of a declared workload are about to get its new labels. */
async function listOthers(reader: ClusterReader, catalog: Catalog, { ref }: Declared): Promise<readonly AnyObject[]> {
  const [pods, policies, namespaces] = await Promise.all([
    reader.list({ apiVersion: 'v1', kind: 'Pod' }, { namespace: ref.namespace }),
    reader.list({ apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' }),
    reader.list({ apiVersion: 'v1', kind: 'Namespace' }),
  ])
  const isDeclared = ({ metadata }: AnyObject): boolean =>
    catalog.objects.some(other => podTemplatePath(other.ref) && `${metadata.name}-`.startsWith(`${other.ref.name}-`))
  return [
    ...pods.filter(pod => !isDeclared(pod)),
    ...policies.filter(policy => !isManagedByLab(catalog.lab, policy) && !catalog.find(refOf(policy))),
    ...namespaces,
  ]
}
