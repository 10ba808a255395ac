import { describe, expect, test } from 'vitest'
import type { AnyObject } from '../api/objects.ts'
import { type Bundle, Catalog } from './catalog.ts'
import { manifestResources } from './pipeline.ts'
import {
  claim,
  clusterRole,
  configMap,
  crd,
  deployment,
  documentsOf,
  job,
  namespace,
  note,
  objectOf,
  secret,
  service,
  withMetadata,
} from './testing/objects.ts'

const app = (name: string, ...objects: readonly AnyObject[]): Bundle => ({
  name,
  system: name,
  documents: documentsOf(objects, `${name}.yaml`),
})

const numbered = (name: string, files: Readonly<Record<number, AnyObject>>): Bundle => ({
  name,
  system: name,
  numbered: true,
  documents: Object.entries(files).flatMap(([number, object]) => documentsOf([object], `${name}/${number}`)),
})

const catalogOf = (...bundles: readonly Bundle[]) => new Catalog('lab', bundles)
const idsOf = (...bundles: readonly Bundle[]) => catalogOf(...bundles).objects.map(({ id }) => id)

/** Names of objects, and waits in brackets. */
const orderOf = (...bundles: readonly Bundle[]): string =>
  manifestResources(catalogOf(...bundles), { readySeconds: 1 })
    .map(({ kind, id }) => (kind === 'manifest' ? id.replace(/.*[ /]/, '') : `[${id}]`))
    .join(' ')

describe('identity', () => {
  test('only namespaced kinds have a namespace, which is created if no file has it', () => {
    const objects = [
      withMetadata(clusterRole('x'), { namespace: 'no' }),
      configMap('x'),
      note('a.test', 'x'),
      crd('a.test', 'Cluster'),
    ]
    expect(idsOf({ ...app('a', ...objects), namespace: 'shop' })).toEqual([
      'ClusterRole x',
      'ConfigMap shop/x',
      'Note x',
      'CustomResourceDefinition notes.a.test',
      'Namespace shop',
    ])
  })

  test('includes the API group', () => {
    expect(
      idsOf(
        app(
          'a',
          service('x'),
          withMetadata(objectOf('serving.knative.dev/v1', 'Service', 'x'), { namespace: 'default' }),
        ),
      ),
    ).toEqual(['Service default/x', 'Service.serving.knative.dev default/x'])
  })

  test('joins equal copies; of different ones the last counts, and both places are named', () => {
    expect(catalogOf(app('a', configMap('x'), configMap('x'), configMap('x', { colour: 'red' })))).toMatchObject({
      objects: [{ object: { data: { colour: 'red' } } }],
      notes: [{ place: 'a.yaml:6:1', message: expect.stringContaining('a.yaml:2:1') }],
    })
  })

  test('two apps may share a Namespace, but no other object and no NodePort', () => {
    const apps = ['a', 'b'].map(name => app(name, namespace('x'), configMap('x'), service(name, 30001)))
    expect(catalogOf(...apps).mistakes.map(({ message }) => message)).toEqual([
      'a and b both declare ConfigMap default/x',
      'Service default/a and Service default/b both want NodePort 30001',
    ])
    expect(() => orderOf(...apps)).toThrow('2 mistakes')
  })

  test('stringData becomes data', () => {
    const [declared] = catalogOf(app('a', { ...secret('x', { a: 'new' }), data: { a: 'b2xk', b: 'b2xk' } })).objects
    expect([declared?.object.data, declared?.object.stringData]).toEqual([{ a: 'bmV3', b: 'b2xk' }, undefined])
  })

  test.each([7, 'text', null, [null], { ports: 7, template: { spec: { containers: [null, { env: [null] }] } } }])(
    'leaves the spec %j for the API to refuse',
    spec => {
      const documents = [service('s'), deployment('d')].map(object => ({
        object: { ...object, spec },
        file: '',
        place: '',
      }))
      expect(orderOf({ name: 'a', documents })).toBe('s d [a]')
    },
  )
})

describe('order', () => {
  const a = numbered('a', { 10: claim('a1'), 30: claim('a2') })
  const b = numbered('b', { 20: claim('b1'), 40: claim('b2') })

  test('numbered files are one sequence, and wait only for their own system', () => {
    expect(orderOf(b, a)).toBe('a1 b1 [a/10] a2 [b/20] b2 [a/30] [b/40]')
    expect(orderOf({ ...b, system: undefined }, a)).toBe('a1 [a/10] b1 [b/20] a2 [a/30] b2 [b/40]')
  })

  test('a required system is ready first, whatever its numbers', () => {
    expect(orderOf(b, { ...a, requires: ['b'] })).toBe('b1 [b/20] b2 [b/40] a1 [a/10] a2 [a/30]')
  })

  test('what a workload needs comes before it', () => {
    const web = deployment('web', { container: { envFrom: [{ secretRef: { name: 'db' } }] } })
    expect(orderOf(numbered('a', { 10: web, 20: secret('db', {}), 30: configMap('other') }))).toBe(
      'db web [a/10] other',
    )
  })

  test('an app is applied by kind, with one wait', () => {
    expect(
      orderOf(app('a', deployment('web'), service('any'), job('migrate'), service('fixed', 30001), namespace('shop'))),
    ).toBe('shop fixed any web migrate [a]')
  })

  test('custom resources wait for their webhook, and for the app of their operator', () => {
    const webhook = objectOf('admissionregistration.k8s.io/v1', 'ValidatingWebhookConfiguration', 'hook')
    const operator = app('op', note('a.test', 'own'), webhook, deployment('manager'), crd('a.test'))
    expect(orderOf(app('a', note('a.test', 'used')), operator)).toBe(
      'notes.a.test manager hook [op] own [op (custom resources)] used [a]',
    )
  })

  const chart = (objects: readonly AnyObject[], phase: 'pre' | 'post', hook = job(phase)): Bundle => ({
    ...app('a'),
    documents: [...documentsOf(objects), ...documentsOf([hook]).map(each => ({ ...each, hook: { phase, weight: 0 } }))],
  })
  const post = 'post [a (post-install hooks, weight 0)]'

  test('hooks come before and after their chart, whose pods may wait for a post-install hook', () => {
    expect(orderOf(chart([deployment('web')], 'pre'))).toBe('pre [a (pre-install hooks, weight 0)] web [a]')
    expect(orderOf(chart([deployment('web')], 'post'))).toBe(`web ${post} [a]`)
    expect(orderOf(chart([deployment('web')], 'post'), { ...app('b', job('b')), requires: ['a'] })).toBe(
      `web ${post} [a] b [b]`,
    )
  })

  test.each([
    ['a database', { container: { image: 'bitnami/postgresql:17' } }, 'migrate', true],
    ['a server that it calls', {}, 'http://web:80', true],
    ['a server with an init container', { pod: { initContainers: [{ name: 'wait' }] } }, 'http://web:80', false],
  ])('whether a post-install hook waits for %s', (_, parts, word, waits) => {
    const hook = job('post', { container: { args: [word] } })
    expect(orderOf(chart([service('web'), deployment('web', parts)], 'post', hook))).toBe(
      `web web ${waits ? '[a (servers of its hooks)] ' : ''}${post} [a]`,
    )
  })

  test("a post-install hook waits for its chart's webhook", () => {
    const webhook = objectOf('admissionregistration.k8s.io/v1', 'ValidatingWebhookConfiguration', 'hook')
    expect(orderOf(chart([deployment('web'), webhook], 'post'))).toBe(`web hook [a] ${post}`)
  })

  test('two systems may have files of the same name', () => {
    expect(orderOf(...['x', 'y'].map(system => ({ ...numbered('k8s', { 10: claim(system) }), system })))).toBe(
      'x y [k8s/10] [y/k8s/10]',
    )
  })

  test('an annotation switches the wait off', () => {
    expect(orderOf(app('a', withMetadata(job('x'), { annotations: { 'andamio.dev/wait': 'false' } })))).toBe('x')
  })
})
