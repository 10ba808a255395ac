import { readFileSync } from 'node:fs'
import { Ajv } from 'ajv'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import * as z from 'zod'
import type { AndamioError } from '../../../engine/errors.ts'
import { sumPoints } from './marks.ts'
import { loadRubric, parseRubric, rubricShape } from './rubric.ts'

const project = new URL('../../../', import.meta.url)
const schema = z.toJSONSchema(rubricShape, { io: 'input', target: 'draft-7' })
const followsSchema = new Ajv({ strict: false }).compile(schema)
const rubricWith = (...checks: string[]) => `name: a\nchecks:\n${checks.map(check => `- { ${check} }\n`).join('')}`
const pods = 'id: a, points: 1, get: pods'

function failureOf(text: string): AndamioError['failure'] {
  try {
    parseRubric('r.yaml', text)
  } catch (error) {
    return (error as AndamioError).failure
  }
  throw new Error('the rubric was accepted')
}

test('the published schema is current (vitest -u writes it)', async () => {
  await expect(`${JSON.stringify(schema, undefined, 1)}\n`).toMatchFileSnapshot('../../../rubrics/schema.json')
})

const read = (path: string) => readFileSync(new URL(path, project), 'utf8')

test('the rubric of the guide follows the schema', () => {
  const [, example = ''] = /```yaml\n([^`]*)```/.exec(read('docs/guides/grading.md')) ?? []
  expect(parseRubric('guide', example).checks.length).toBeGreaterThan(4)
  expect(followsSchema(parse(example))).toBe(true)
})

test.each(['file-manager', 'kubeadm', 'etcd-restore'])(
  '%s follows the schema, and its sheet has its points',
  async name => {
    expect(followsSchema(parse(read(`rubrics/${name}.yaml`)))).toBe(true)
    const { checks } = await loadRubric(name)
    expect(sumPoints(checks.map(({ points }) => ({ points, outcome: 'passed' }))).possible).toBe(10)
    for (const { id, points } of checks) expect(read(`rubrics/${name}.md`)).toContain(`| \`${id}\` | ${points} |`)
  },
)

test.each([
  [`${pods}, expct: { a: 1 }`, '3:34', 'checks.0.expct: unknown key'],
  [`${pods}, expect: { a: { atleast: 1 } }`, '3:49', 'checks.0.expect.a.atleast: unknown key'],
  [`${pods}, expect: { spec: { replicas: 1 } }`, '3:52', 'unknown key'],
  [`${pods}, expect: { a: { some: { b: { most: 1 } } } }`, '3:62', 'unknown key'],
  [`${pods}, expect: { a: { atLeast: many } }`, '3:58', 'expected a number, or a quantity'],
  [`${pods}, expect: { a: {} }`, '3:47', 'at least one condition'],
  [`${pods}, expect: { a: null }`, '3:47', 'got nothing'],
  [`${pods}, expect: {}`, '3:42', 'at least one field'],
  ['id: a, points: -1, get: pods', '3:20', 'points from 0 to 1000, got -1'],
  ['id: a, get: pods', '3:3', 'checks.0.points: is missing'],
  ['id: a, points: 1', '3:3', 'exactly one of get, http, run, verify'],
  [`${pods}, verify: S1-A1`, '3:3', 'exactly one of'],
  [`${pods}/web, selector: a=b`, '3:38', 'a name and a selector exclude each other'],
  ['id: a, points: 1, as: sa/app', '3:3', 'needs `can` or `cannot`'],
  ['id: a, points: 1, as: app, can: get pods', '3:27', 'serviceaccount/NAME'],
  ['id: a, points: 1, as: sa/app, cannot: delte pods', '3:43', 'delte is not an RBAC verb'],
  ['id: a, points: 1, as: sa/app, can: [pods]', '3:41', 'VERB RESOURCE'],
  [`${pods}, mounts: { data: { claim: a } }`, '3:44', 'must be absolute'],
  [`${pods}, expect: { anyOf: [] }`, '3:51', 'at least one alternative'],
  ['id: a, points: 1, run: ls', '3:3', 'checks.0.on: is missing'],
  ['id: a, points: 1, http: service/a, expect: { code: 200 }', '3:50', 'unknown key'],
])('refuses %s', (check, place, message) => {
  expect(failureOf(rubricWith(check))).toMatchObject({
    code: 'rubric-invalid',
    place: `r.yaml:${place}`,
    message: expect.stringContaining(message),
  })
})

test('reports all mistakes together, a duplicate id among them', () => {
  expect(failureOf(`${rubricWith(pods, pods)}titel: b`).cause?.split('\n')).toEqual([
    'r.yaml:4:9 checks.1.id: another check has the id a; rename one of the two',
    'r.yaml:5:1 titel: unknown key; did you mean title?',
  ])
})

test.each(['', '[]', 'name: a\nchecks: []', 'name: a\nchecks: [null]', 'name: [', 'apiVersion: v1\nkind: Pod'])(
  'refuses the file %j, and does not call it an inventory',
  text => {
    expect(failureOf(text).code).toBe('rubric-invalid')
    expect(JSON.stringify(failureOf(text))).not.toContain('inventory')
  },
)

test('an editor marks an unknown key', () => {
  expect(followsSchema(parse(rubricWith(`${pods}, expect: { a: { atleast: 1 } }`)))).toBe(false)
})

test('the hash changes with a value, not with a comment or line ends', () => {
  const hashOf = (text: string) => parseRubric('r.yaml', text).sha256
  expect(hashOf(`# mine\n${rubricWith(pods)}`.replaceAll('\n', '\r\n'))).toBe(hashOf(rubricWith(pods)))
  expect(hashOf(rubricWith(`${pods}, count: 2`))).not.toBe(hashOf(rubricWith(pods)))
})

test('the hash of the scoring changes with a check, not with its wording', () => {
  const scoringOf = (check: string) => parseRubric('r.yaml', rubricWith(`${pods}, ${check}`)).scoring
  expect(scoringOf('hint: Look., count: 1, title: Pods')).toBe(scoringOf('count: 1'))
  expect(scoringOf('expect: { a: 1.10 }')).not.toBe(scoringOf('expect: { a: 1.1 }'))
})

test.each(['nowhere.yaml', '/dev/zero', '.'])('%s is no rubric', async path => {
  await expect(loadRubric(path)).rejects.toMatchObject({ failure: { code: 'rubric-unreadable' } })
})
