/** Drafts the field `replace`, for what a project has kept of the cluster that it was written for. */

import { oneLine } from '../../../engine/report/text.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { isLabel, mapStrings, replaceTexts } from '../../../kube/manifest/replacements.ts'
import { mappingAt, podLabelsOf, selects } from '../../../kube/manifest/selectors.ts'
import {
  chooseKeys,
  describeConflict,
  findConflicts,
  formatReplacement,
  listAddressUses,
} from '../check/old-addresses.ts'
import type { Proposal } from '../read/build-candidates.ts'
import { readDockerfileOf, toBuild } from '../read/dockerfile.ts'
import { formatPath, formatScalar, formatSection } from '../read/entry-yaml.ts'
import { createFindings } from '../read/project.ts'
import { planReplacements } from '../read/replace.ts'
import type { Part } from './deployment-choice.ts'
import type { LabAddresses } from './draft.ts'
import type { ReportGuess } from './wording.ts'

type Proposals = ReadonlyMap<string, readonly Proposal[]>

/** `all` are the parts of the project: one may have the Service whose old address another one uses. */
export function formatReplacements(
  part: Part,
  all: readonly Part[],
  proposals: Proposals,
  lab: LabAddresses,
  guess: ReportGuess,
  warnings: string[],
): readonly string[] {
  function buildOf(_: unknown, image: string) {
    const [proposal] = proposals.get(image) ?? []
    return proposal && toBuild(image, proposal)
  }
  const documents = [part, ...all.filter(other => other !== part)].flatMap(each => each.documents)
  const uses = listAddressUses(documents, buildOf, lab).filter(({ parsed }) => part.documents.includes(parsed))
  const candidates = chooseKeys(uses)
  const targetsOf = (chosen: typeof candidates) => Object.fromEntries(chosen.map(({ text, target }) => [text, target]))
  const { brokers, unmatchedKeys } = tryReplacing(part, all, targetsOf(candidates), proposals, lab)
  const keys = candidates.filter(({ text }) => !unmatchedKeys.includes(text))
  for (const conflict of findConflicts(uses, targetsOf(keys)))
    warnings.push(
      guess({ kind: 'address-with-two-uses', subject: conflict.use.text, detail: describeConflict(conflict) }),
    )
  const entries = keys.flatMap(address => [
    formatReplacement(address),
    ...(address.isGuess
      ? [guess({ kind: 'replacement', subject: oneLine(address.text), detail: address.target })]
      : []),
  ])
  const repairs = findStaleSelectors(part, proposals).flatMap(({ repair }) => repair ?? [])
  if (entries.length === 0) return formatSection('replace', repairs).map(line => `# ${line}`)
  const [broker, another] = brokers
  return [
    ...formatSection('replace', [...entries, ...repairs.map(line => `# ${line}`)]),
    ...(broker && !another ? [guess({ kind: 'broker', subject: formatScalar(broker) })] : []),
  ]
}

/** What `up` would make of this `replace`. Which host an address leads to does not matter here. */
function tryReplacing(
  { documents }: Part,
  all: readonly Part[],
  replace: Record<string, string>,
  proposals: Proposals,
  lab: LabAddresses,
) {
  const builds = [...proposals].flatMap(([image, [first]]) => (first ? [[image, toBuild(image, first)] as const] : []))
  const app = {
    entry: { replace },
    documents,
    written: documents,
    builds: Object.fromEntries(builds),
    findings: createFindings(''),
  }
  const groups = new Map([controlPlaneGroup, 'storage', 'all'].map(group => [group, [lab.controlPlane, ...lab.hosts]]))
  const apps = all.map(({ documents }) => ({ entry: {}, documents }))
  return planReplacements(app, { groups, exportPath: '/', apps })
}

export const warnOfStaleSelectors = (part: Part, proposals: Proposals, base: string): readonly string[] =>
  findStaleSelectors(part, proposals).map(
    ({ file, service, label, wanted, repair }) =>
      `the Service ${service} selects the pods of another variant, but not those of ${formatPath(file, base)}, which have ${label}. Change that label to ${wanted}${repair ? `, or uncomment \`${repair}\` under replace` : ", in the pod template and in the workload's selector"}`,
  )

/** Services that were written for a variant that does not run, and miss the chosen one by one label. */
function findStaleSelectors({ variants, objects }: Part, proposals: Proposals) {
  const workloads = objects.filter(podSpecOf)
  const idle = objects.filter(object => object.kind === 'Service' && !workloads.some(other => selects(object, other)))
  return (variants?.groups ?? []).flatMap(({ chosen, others }) => {
    const service = idle.find(each => others.some(({ workload }) => selects(each, workload)))
    if (!service || objects.some(object => object.kind === 'Service' && selects(object, chosen.workload))) return []
    const labels = podLabelsOf(chosen.workload)
    const [[key, wanted] = [], more] = Object.entries(mappingAt(service, 'spec.selector')).filter(
      ([name, value]) => labels[name] !== value,
    )
    const text = labels[key ?? '']
    if (more || typeof text !== 'string') return []
    const repair = isOnlyLabel(text, objects, proposals)
      ? formatReplacement({ text, target: `text/${wanted}` })
      : undefined
    return { file: chosen.file, service: service.metadata.name, label: `${key}=${text}`, wanted, repair }
  })
}

/** `text/` replaces a word everywhere: also in the name of an image, and in the CMD of a Dockerfile. */
function isOnlyLabel(word: string, objects: readonly AnyObject[], proposals: Proposals): boolean {
  const others = [...proposals].flatMap(
    ([image, [first]]) => (first && readDockerfileOf(toBuild(image, first))?.text) ?? [],
  )
  for (const object of objects)
    mapStrings(object, (value, path) => {
      if (!isLabel(path)) others.push(value)
      return value
    })
  return others.every(value => replaceTexts(value, [word], () => '') === value)
}
