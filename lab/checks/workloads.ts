// The `rollout` and `mounts` conditions of a rubric check, which depend on several fields of a workload.
import { expect } from '../../engine/play/steps/checks.ts'
import { counted } from '../../engine/report/text.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { fieldAt, isMapping, type Mapping } from '../../kube/manifest/read/parsed.ts'
import { podSpecOf, podTemplatePath, stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { statusOf } from '../../kube/manifest/status.ts'
import { compare, type Fields, listPaths } from './expectations.ts'
import { normalizePath } from './fields.ts'
import { NotGraded, type Warn } from './forms.ts'

/** Like `kubectl rollout status`, but fails for a workload without pods. Returns a summary. */
export function checkRollout(object: AnyObject): string {
  if (!['Deployment', 'StatefulSet', 'DaemonSet'].includes(object.kind))
    throw new NotGraded(`a ${object.kind} has no rollout; name a Deployment, StatefulSet or DaemonSet`)
  // `up` does not wait for a paused rollout, and calls it ready.
  const { ready, why } = statusOf({ ...object, spec: { ...(object.spec as Mapping), paused: false } })
  expect(ready, `the rollout is not complete: ${why}`)
  const pods = Number(fieldAt(object, ['spec', 'replicas']) ?? fieldAt(object, ['status', 'desiredNumberScheduled']))
  expect(pods > 0, 'it has no pods')
  return `the rollout of ${counted(pods, 'pod')} is complete`
}

/** The names of the PersistentVolumeClaims in a workload's namespace, each with its volume if that has been read. */
export type Claims = ReadonlyMap<string, AnyObject | undefined>

/** Returns a summary. */
export function checkMount(object: AnyObject, path: string, wanted: Fields, claims: Claims, warn: Warn): string {
  const all = listMounts(object, listPaths(wanted).includes('container'))
  const mounts = all.filter(({ mountPath }) => normalizePath(String(mountPath)) === normalizePath(path))
  const elsewhere = [...new Set(all.map(({ mountPath }) => mountPath))].join(', ')
  expect(mounts.length > 0, `nothing is mounted at ${path}${elsewhere && `, only at ${elsewhere}`}`)
  const comparisons = mounts.map(mount => {
    const [absent] = stringsAt(mount, 'persistentVolumeClaim.claimName').filter(claim => !claims.has(claim))
    const { passed, saw } = absent
      ? { passed: false, saw: `the claim ${absent} does not exist` }
      : compare({ ...mount, persistentVolume: claims.get(String(mount.claim)) }, wanted, 'mount')
    return { passed, container: mount.container, saw: `${path} has the volume ${mount.name}: ${saw}` }
  })
  const match = comparisons.find(({ passed }) => passed)
  expect(match !== undefined, comparisons[0]?.saw ?? '')
  const running = listMounts(object, false).map(({ container }) => container)
  if (!comparisons.some(({ passed, container }) => passed && running.includes(container))) {
    const pod = podTemplatePath(object)?.join('.')
    warn(
      `${match.container} is an init container that ends before the others start; to demand a sidecar, leave out container, or expect '${pod ? `${pod}.` : ''}spec.initContainers[name=${match.container}].restartPolicy': Always`,
    )
  }
  return match.saw
}

/** Each mount has the fields of the volumeMount and of its volume, and the names of `container` and `claim`. */
function listMounts(object: AnyObject, withInitContainers: boolean): readonly Mapping[] {
  const pod = podSpecOf(object)
  if (pod === undefined) throw new NotGraded(`a ${object.kind} mounts nothing; name a Pod or a workload`)
  const volumes = valuesAt(pod, 'volumes').filter(isMapping)
  const templates = stringsAt(object, 'spec.volumeClaimTemplates.metadata.name')
  const initContainers = valuesAt(pod, 'initContainers').filter(
    one => withInitContainers || fieldAt(one, ['restartPolicy']) === 'Always',
  )
  return [...valuesAt(pod, 'containers'), ...initContainers].filter(isMapping).flatMap(container =>
    valuesAt(container, 'volumeMounts')
      .filter(isMapping)
      .map(mount => {
        // A claim template overrides a volume with the same name.
        const template = templates.find(name => name === mount.name)
        const volume = template ? undefined : volumes.find(({ name }) => name === mount.name)
        const claim = template ?? fieldAt(volume, ['persistentVolumeClaim', 'claimName']) ?? null
        const isReadOnly = Object.values(volume ?? {}).some(source => fieldAt(source, ['readOnly']) === true)
        return { ...volume, ...mount, ...(isReadOnly && { readOnly: true }), container: container.name ?? null, claim }
      }),
  )
}
