/** What the lab adds to a workload to protect its files, and the workload without that, as its author wrote it. */
import type { Json } from '../../engine/report/events.ts'
import { kindOf } from '../api/kinds.ts'
import type { AnyObject } from '../api/objects.ts'
import { runsDatabase } from './databases.ts'
import { fileNodeAnnotation, fileNodeOf, usesHostPort } from './file-nodes.ts'
import { readLastApplied } from './kubectl-fields.ts'
import { withField } from './normalize.ts'
import { fieldAt } from './read/parsed.ts'
import { podTemplatePath } from './references.ts'
import { hostnameLabel, mappingAt } from './selectors.ts'

const strategyPath = ['spec', 'strategy']

/** On a Deployment to which the lab has given `Recreate`: the `rollingUpdate` of its manifest, as JSON. */
const rollingUpdatePath = ['metadata', 'annotations', 'andamio.dev/rolling-update']

const isRecreated = (deployment: unknown): boolean => fieldAt(deployment, [...strategyPath, 'type']) === 'Recreate'

/**
 * A rolling update starts the new pod while the old one is still there, even with `maxSurge: 0`. Two database servers
 * would then use the same files, and two pods that are tied to one node would need the same host port or memory.
 */
export function withSafeStrategy(object: AnyObject, isNodeFull = false): AnyObject {
  if (kindOf(object) !== 'Deployment') return object
  const isExclusive = runsDatabase(object) || (fileNodeOf(object) !== undefined && (isNodeFull || usesHostPort(object)))
  if (!isExclusive) return object
  const written = isRecreated(object) ? undefined : JSON.stringify(mappingAt(object, 'spec.strategy.rollingUpdate'))
  return withField(withField(object, rollingUpdatePath, written), strategyPath, { type: 'Recreate' })
}

/** For checks of a live object: its author gets no credit and no blame for our strategy and node selector. */
export const withoutSafeguards = (live: AnyObject): AnyObject => withoutFileNode(withWrittenStrategy(live))

function withWrittenStrategy(live: AnyObject): AnyObject {
  const written = fieldAt(live, rollingUpdatePath)
  // The author may have applied the same strategy with kubectl since.
  if (typeof written !== 'string' || !isRecreated(live) || isRecreated(readLastApplied(live))) return live
  const rollingUpdate = { maxSurge: '25%', maxUnavailable: '25%', ...parseMapping(written) }
  return withField(live, strategyPath, { type: 'RollingUpdate', rollingUpdate })
}

/** Anyone can edit an annotation. */
function parseMapping(text: string): Readonly<Record<string, Json>> {
  try {
    return { ...JSON.parse(text) }
  } catch {
    return {}
  }
}

function withoutFileNode(live: AnyObject): AnyObject {
  const template = podTemplatePath(live) ?? []
  const selectorPath = [...template, 'spec', 'nodeSelector']
  const nodePath = [...selectorPath, hostnameLabel]
  const node = fieldAt(live, [...template, 'metadata', 'annotations', fileNodeAnnotation])
  if (node === undefined || fieldAt(live, nodePath) !== node || fieldAt(readLastApplied(live), nodePath)) return live
  const hasOtherLabels = Object.keys(fieldAt(live, selectorPath) ?? {}).length > 1
  return withField(live, hasOtherLabels ? nodePath : selectorPath, undefined)
}
