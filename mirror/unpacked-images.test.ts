import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../engine/testing/scratch.ts'
import { currentVersions } from '../kube/lab-versions.ts'
import { images } from '../kube/versions.ts'
import { hostImages } from './host-image.ts'
import { followChoice } from './lab-parts.ts'
import { imageSetOf, predictImages } from './unpacked-images.ts'

const step = hostImages.bookworm.lab
const part = `${step.name}/0123456789abcdef`

/** `files` are those of the lab's part. Without any, it is not built. */
function predict(groups: readonly string[], files: Readonly<Record<string, string>> = {}, versions = currentVersions) {
  const cacheFolder = writeFolder(
    Object.fromEntries(Object.entries(files).map(([name, text]) => [join('mirror', part, name), text])),
  )
  const stateFolder = writeFolder()
  followChoice(stateFolder, { inUse: { parts: { [step.name]: part }, versions }, stored: undefined })
  const set = imageSetOf({ groups })
  return set && predictImages({ cacheFolder, stateFolder }, step, set)
}

test('a control plane gets all images, a worker those of every node, and another host none', () => {
  expect(predict(['cluster', 'control-plane'])?.toSorted()).toEqual(Object.values(images).sort())
  expect(predict(['cluster', 'workers'])).toContain(images.proxy)
  expect(predict(['cluster', 'workers'])).not.toContain(images.etcd)
  expect(predict(['storage'])).toBeUndefined()
})

test("a part that is not built yet will have the lab's versions", () => {
  const versions = { ...currentVersions, kubernetes: '1.37.4' }
  expect(predict(['cluster'], {}, versions)).toContain('registry.k8s.io/kube-proxy:v1.37.4')
})

test('a built part names its images, and that of an earlier release has none', () => {
  expect(predict(['cluster'], { 'cluster.json': '["a"]' })).toEqual(['a'])
  expect(predict(['cluster'], { 'image.ext4': '' })).toEqual([])
})
