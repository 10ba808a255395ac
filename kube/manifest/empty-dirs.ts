/** Which emptyDir volumes hold data. Every command that ends pods counts them by this rule. */
import type { AnyObject, KubeObject } from '../api/objects.ts'
import { mountsOf, storesOf } from './mounts.ts'

/** On a workload: the names of its emptyDir volumes that hold data and not scratch files, separated by commas. */
const dataVolumesAnnotation = 'andamio.dev/data-volumes'

/** Programs must expect these folders to be empty after a restart (Filesystem Hierarchy Standard, 3.15 and 3.18). */
const temporaryFolder = /^\/(tmp|dev\/shm|(var\/)?run(\/.*)?)$/

export const emptyDirsOf = (object: KubeObject): readonly string[] =>
  [...storesOf(object as AnyObject)].flatMap(([name, { type }]) => (type === 'emptyDir' ? name : []))

/** The only ones for which an edit of the workload asks: its user expects new pods. */
export const markedEmptyDirsOf = ({ metadata }: KubeObject): readonly string[] =>
  metadata.annotations?.[dataVolumesAnnotation]?.split(/\s*,\s*/) ?? []

/** All of a pod or a workload, except temporary ones. The workload's annotations have the last word. */
export function dataEmptyDirsOf(object: KubeObject, workload: KubeObject = object): readonly string[] {
  const mounts = mountsOf(object as AnyObject).filter(({ store }) => store.type === 'emptyDir')
  const isScratch = mountsOf(workload as AnyObject).some(mount => mount.isScratch)
  function isTemporary(name: string): boolean {
    const own = mounts.filter(({ store }) => store.name === name)
    return own.length > 0 && own.every(({ path }) => temporaryFolder.test(path))
  }
  return emptyDirsOf(object).filter(
    name => markedEmptyDirsOf(workload).includes(name) || !(isScratch || isTemporary(name)),
  )
}
