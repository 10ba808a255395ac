import { expect, test } from 'vitest'
import { findMirrorBaseImage } from '../kube/images/base-images.ts'
import { baseImageSteps, stepsFor } from './base-images.ts'
import { keyOf } from './step-key.ts'

const stepsOf = (tag: string) => {
  const image = findMirrorBaseImage(`docker.io/library/${tag}`)
  if (!image) throw new Error(`${tag} is made`)
  return stepsFor(image)
}

test('an image needs those below it, and no other', () => {
  expect(stepsOf('debian:12-slim').map(({ name }) => name)).toEqual(['base-debian-12'])
  expect(stepsOf('golang:1.26').map(({ name }) => name)).toEqual([
    'base-debian-13',
    'base-buildpack-deps-trixie',
    'base-golang-1-26',
  ])
})

test('each has a key of its own, which is known before anything is built', async () => {
  const keys = await Promise.all(baseImageSteps.map(step => keyOf(step, '/nowhere')))
  expect(new Set(keys).size).toBe(baseImageSteps.length)
})
