import { describe, expect, test } from 'vitest'
import { parseManifests } from './parse.ts'
import { assertNoMistakes } from './parsed.ts'

const note = 'apiVersion: example.org/v1\nkind: Note\nmetadata: { name: a }\n'
const configMap = 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: a }\n'

function read(text: string, system = false) {
  const { objects, mistakes } = parseManifests(text, 'a.yaml', { system })
  expect(mistakes).toEqual([])
  return objects.map(({ object }) => object)
}

const mistakesOf = (text: string) =>
  parseManifests(text, 'a.yaml').mistakes.map(({ place, message }) => `${place} ${message}`)

// The expected values are those that `kubectl patch --local` prints.
test.each([
  ['[0400, 0755, 0o17, -010, 0x1F, 0b11, 1_000, 089, 1e3, .5, -0]', [256, 493, 15, -8, 31, 3, 1000, 89, 1000, 0.5, 0]],
  ['[yes, No, on, OFF, y, n, oN, "yes", ~]', [true, false, true, false, true, false, 'oN', 'yes', null]],
  ['[2024-01-02, 22:22, 1.2.3, 1e999, _1, 0x]', ['2024-01-02', '22:22', '1.2.3', '1e999', '_1', '0x']],
  ['[!!str 0400, !!int "7", !!binary aGk=, !Ref 1]', ['0400', 7, 'hi', '1']],
  ['{ on: 1, 010: 2, "no": 3 }', { true: 1, 8: 2, no: 3 }],
  ['{ a: 1, a: 2 }', { a: 2 }],
  ['{ a: 1, <<: [{ a: 2, b: 2 }, { b: 3, c: 3 }], c: 4 }', { a: 2, b: 2, c: 4 }],
  ['[&a 1, &b [*a], &a 2, *b, *a]', [1, [1], 2, [1], 2]],
  ['\n  a: \'[\n    1, 2\n  ]\'\n  b: |\n    "x\n    y"\n  c: "p\nq"', { a: '[ 1, 2 ]', b: '"x\ny"\n', c: 'p q' }],
  ['\n  - a: [\n"x",\n{ b: 1\n}]\n    c: 2', [{ a: ['x', { b: 1 }], c: 2 }]],
  ['[apply, -, -f, -]', ['apply', '-', '-f', '-']],
  ['"a"# comment', 'a'],
  ['|\r\n  <%= 1 %>\r\n  b', '<%= 1 %>\nb\n'],
])('reads %j as kubectl does', (text, value) => {
  expect(read(`${note}spec: ${text}`)[0]?.spec).toEqual(value)
})

test('flattens Lists, and gives each item its place', () => {
  const text = `---#x\n---\napiVersion: v1\nkind: SecretList\nitems:\n- metadata: { labels: { a: &n one }, name: *n }\n- metadata: { name: two }`
  expect(parseManifests(text, 'a.yaml').objects).toMatchObject([
    { place: 'a.yaml:6:3', object: { kind: 'Secret', metadata: { name: 'one' } } },
    { place: 'a.yaml:7:3', object: { kind: 'Secret', metadata: { name: 'two' } } },
  ])
})

test('reads JSON objects that follow each other', () => {
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { text: '"} {' } }
  expect(read(`${JSON.stringify(object, null, '\t')}\n${JSON.stringify(object)}`)).toEqual([object, object])
})

test('gives generateName the same suffix at each reading', () => {
  const text = note.replace('name: a', 'generateName: job-')
  expect(read(text)[0]?.metadata.name).toMatch(/^job-\w{5}$/)
  expect(read(text)).toEqual(read(text))
})

describe('in a system', () => {
  test('text stays text', () => {
    const [object] = read(`${configMap}data: { cache: on, optional: no, y: 1_000 }`, true)
    expect(object?.data).toEqual({ cache: 'on', optional: 'no', y: '1_000' })
    expect(read(`${note}spec: { paused: no }`, true)[0]?.spec).toEqual({ paused: 'no' })
  })

  test('boolean fields, octal numbers and merge keys are read as by kubectl', () => {
    const text = `${configMap.replace('ConfigMap', 'Pod')}spec: { enableServiceLinks: no, <<: { defaultMode: 0400 } }`
    expect(read(text, true)[0]?.spec).toEqual({ enableServiceLinks: false, defaultMode: 256 })
  })
})

const aliasBomb = [...'bcdefgh'].map((name, at) => `${name}: &${name} [${`*${'abcdefg'[at]},`.repeat(9)}]`).join('\n')

test.each([
  ['1:1 A manifest must be a mapping', '- 1'],
  ['1:1 metadata.name is missing', 'apiVersion: v1\nkind: ConfigMap'],
  ['5:1 Tabs are not allowed', `${note}spec:\n\ta: 1`],
  ['5:1 A no-break space', `${note}spec:\n\u00a0\u00a0a: 1`],
  ['2:6 A no-break space', note.replace('kind: ', 'kind:\u00a0')],
  ['5:5 A no-break space', `${note}spec:\n  a:\u00a0b`],
  ['1:1 A Markdown fence', `\`\`\`yaml\n${note}\`\`\``],
  ['4:11 {{ }} belongs to a template', `${note}replicas: {{ .Values.count }}`],
  ['4:6 Missing closing', `${note}a: "x\nb: "y"`],
  ['7:9 data.port must be text', `${configMap}data:\n  page: |\n    {{ title }}\n  port: 80`],
  [
    '1:13 Ingress of extensions/v1beta1 was removed in Kubernetes 1.22',
    'apiVersion: extensions/v1beta1\nkind: Ingress\nmetadata: { name: a }',
  ],
  ['nested more than 200', `${note}a: ${'['.repeat(10_000)}`],
  ['nested more than 200', `${note}a: &a [*a]`],
  ['no kind "configmap" in v1', configMap.replace('ConfigMap', 'configmap')],
  ['no kind "Deployment" in v1', configMap.replace('ConfigMap', 'Deployment')],
  ['3:19 "my_App" is not a valid name', configMap.replace('name: a', 'name: my_App')],
  ['"a.b" is not a valid name', configMap.replace('ConfigMap', 'Service').replace('name: a', 'name: a.b')],
  ['1:1 Neither JSON nor YAML has comments', '// web\n{\n"kind": "Pod"\n}'],
  ['Aliases expand', `${note}a: &a [x]\n${aliasBomb}`],
])('refuses with "%s"', (message, text) => {
  expect(mistakesOf(text)).toEqual([expect.stringContaining(message)])
})

test('reports the mistakes of all documents in one error, without their values', () => {
  const { mistakes } = parseManifests(`a: |hunter2\n---\n${note}---\na: *hunter2\n---\nkind: A`, 'a.yaml')
  expect(() => assertNoMistakes(mistakes)).toThrow('3 mistakes')
  expect(JSON.stringify(mistakes)).not.toContain('hunter2')
})
