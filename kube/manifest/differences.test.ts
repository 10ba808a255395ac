import { expect, test } from 'vitest'
import { secretDigest } from '../../engine/shell/secret.ts'
import type { AnyObject } from '../api/objects.ts'
import { differences, textOf } from './differences.ts'

const object = (fields: object): AnyObject =>
  ({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'x' }, ...fields }) as AnyObject

test('leaves are named by their path, items of a list by their name', () => {
  const before = object({ spec: { replicas: 1, containers: [{ name: 'web', image: 'a', args: ['x'] }] } })
  const after = object({ spec: { containers: [{ name: 'web', image: 'b', args: ['x', 'y'] }] } })
  expect(differences(before, after)).toEqual([
    { attribute: 'spec.replicas', before: 1, after: null },
    { attribute: 'spec.containers[web].image', before: 'a', after: 'b' },
    { attribute: 'spec.containers[web].args[1]', before: null, after: 'y' },
  ])
})

test("ignores the server's own fields", () => {
  const meta = (version: string) => ({
    name: 'x',
    resourceVersion: version,
    generation: Number(version),
    managedFields: [{ time: version }],
  })
  expect(differences(object({ metadata: meta('1'), status: 1 }), object({ metadata: meta('2'), status: 2 }))).toEqual(
    [],
  )
})

test('an empty mapping and a missing one differ', () => {
  expect(differences(object({ spec: {} }), object({}))).toEqual([{ attribute: 'spec', before: {}, after: null }])
})

test("shows a Secret's data as keyed digests, which do not allow testing guesses", () => {
  const applied = 'kubectl.kubernetes.io/last-applied-configuration'
  const secret = (password: string) =>
    object({ kind: 'Secret', data: { password }, metadata: { name: 'x', annotations: { [applied]: password } } })
  const changes = differences(secret('b2xk'), secret('bmV3'))
  const digest = (password: string) => secretDigest(JSON.stringify(password))
  expect(changes).toEqual([
    { attribute: `metadata.annotations.${applied}`, before: digest('b2xk'), after: digest('bmV3') },
    { attribute: 'data.password', before: digest('b2xk'), after: digest('bmV3') },
  ])
  expect(textOf(secret('b2xk'))).toContain(`password: ${digest('b2xk')}\n`)
  expect(digest('b2xk')).toMatch(/^hmac-sha256:/)
})
