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

const withContainer = (container: object) => object({ spec: { containers: [{ name: 'web', ...container }] } })

test.each<[string, (password: string) => AnyObject]>([
  ['a variable', value => withContainer({ env: [{ name: 'DB_PASSWORD', value }] })],
  ['a key of several lines', key => withContainer({ env: [{ name: 'API_KEY', value: `a\n${key}\n` }] })],
  ['a URL', password => withContainer({ env: [{ name: 'DB', value: `postgres://ana:${password}@db` }] })],
  ['options in a variable', password => withContainer({ env: [{ name: 'ARGS', value: `--requirepass ${password}` }] })],
  ['arguments', password => withContainer({ command: ['redis-server', '--requirepass'], args: [password] })],
  ['a script', password => withContainer({ command: ['sh', '-c', `cd /data\nmysql -p${password} <a.sql`] })],
  ['a probe', password => withContainer({ livenessProbe: { exec: { command: ['redis-cli', '-a', password] } } })],
  ['a header', token => object({ spec: { httpHeaders: [{ name: 'Authorization', value: `Bearer ${token}` }] } })],
  ['a ConfigMap', password => object({ kind: 'ConfigMap', data: { DB_PASSWORD: password } })],
  [
    "kubectl's copy",
    value => {
      const copy = JSON.stringify(withContainer({ env: [{ name: 'DB_PASSWORD', value }] }))
      return object({ metadata: { annotations: { 'kubectl.kubernetes.io/last-applied-configuration': copy } } })
    },
  ],
])('a password in %s shows only that it changes', (_, create) => {
  const [before, after] = [create('hunter2'), create('hunter3')]
  const changes = differences(before, after)
  expect(changes).toHaveLength(1)
  expect(JSON.stringify([changes, textOf(before), textOf(after)])).not.toContain('hunter')
  expect(differences(before, create('hunter2'))).toEqual([])
})

test('the values beside a password, and references to one, are shown', () => {
  const env = [
    { name: 'PASSWORD_FILE', value: '/run/password' },
    { name: 'URL', value: 'postgres://ana:$(PASSWORD)@db' },
  ]
  const text = textOf(withContainer({ env, args: ['-c', 'cd /data\napp --password hunter2'] }))
  expect(text).toMatch(/cd \/data\n +hmac-sha256:.*\/run\/password.*ana:\$\(PASSWORD\)@db/s)
})
