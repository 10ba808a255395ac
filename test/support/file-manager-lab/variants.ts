import assert from 'node:assert'
import { expect } from 'vitest'
import { variants } from '../../../course/systems/file-manager/variants.ts'
import { figure, say } from '../log.ts'
import { until } from '../until.ts'
import type { Stage } from './stage.ts'
import { User } from './user.ts'

const kinds = 'deployments,replicasets,pods,services,endpointslices,secrets,configmaps,poddisruptionbudgets,pvc,pv'
const shared = [
  'Deployment/broker-deployment',
  'Deployment/server-deployment',
  'PodDisruptionBudget/server',
  'Secret/file-manager-broker',
  'Secret/file-manager-server',
  'Service/broker-service',
  'Service/server-service',
]
const own: Readonly<Record<string, readonly string[]>> = {
  basic: [],
  advanced1: ['PersistentVolume/local-pv', 'PersistentVolumeClaim/local-pvc'],
  advanced2: ['PersistentVolume/nfs-pv', 'PersistentVolumeClaim/nfs-pvc'],
}
/** Objects with data, which are kept for a later change back. */
const holdsData = /^PersistentVolume(Claim)?\//

/**
 * Changes from one variant to the next and back, and checks what each leaves, and that another `up` changes nothing.
 */
export async function switchVariants(stage: Stage, scratch: string, order: readonly string[]): Promise<void> {
  const [node = ''] = await stage.workers()
  const user = await User.start(stage, `variants-${process.pid}`, node, scratch)
  const { name, ok, why } = await user.upload(1000)
  assert(ok, `a file is uploaded first: ${why}`)
  await user.end()
  for (const variant of order) {
    await stage.lab.extend({ vars: { 'file-manager': { variant } } })
    await stage.lab.succeed('up', '--yes')
    const pods = variants[variant]?.replicas ?? 0
    await until("the deletion of the former variant's pods", 120, async () => {
      return (await stage.objects('pods --selector app=server')).length === pods
    })
    const left = await leftovers(stage, variant)
    for (const each of left) say(`  left: ${each}`)
    figure(`objects that ${variant} does not need`, left.length, { atMost: 0 }, 'objects')
    const changed = await stage.changes()
    for (const each of changed) say(`  changed: ${each}`)
    figure(`changes of the next up after a change to ${variant}`, changed.length, { atMost: 0 }, 'changes')
    await stage.lab.succeed('verify')
  }
  expect((await stage.stored(name)).slice(0, 64), 'the file after all variants').toEqual(user.acknowledged.get(name))
  await stage.remove(name)
}

/** Returns objects of the file manager, by owner, that the variant does not need, and those that are missing. */
async function leftovers(stage: Stage, variant: string): Promise<readonly string[]> {
  const owned = await stage.objects(`${kinds} -A --selector andamio.dev/owned-by=${stage.lab.name}.file-manager`)
  const wanted = new Set([...shared, ...(own[variant] ?? [])])
  const there = owned.map(({ kind, metadata }) => `${kind}/${metadata.name}`)
  const missing = [...wanted].filter(each => !there.includes(each))
  expect(missing, `needed by ${variant}, but missing`).toEqual([])
  const volumes = await stage.objects('pods --selector app=server')
  assert(volumes.length === variants[variant]?.replicas, `${variant} has all its servers`)
  // The cluster copies a Service's labels to its EndpointSlices.
  const made = new Set(
    owned
      .filter(({ metadata }) => metadata.ownerReferences?.some(({ kind, name }) => wanted.has(`${kind}/${name}`)))
      .map(({ kind, metadata }) => `${kind}/${metadata.name}`),
  )
  return there.filter(each => !wanted.has(each) && !made.has(each) && !holdsData.test(each))
}
