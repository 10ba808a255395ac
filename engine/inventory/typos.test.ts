import { readFile } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { decodeTextFile } from '../state/text-file.ts'
import { parseInventory } from './parse.ts'
import { catchProblems, describeProblem } from './testing/problems.ts'

const knownGroups = ['control-plane', 'workers']

/** `LINE:COLUMN path: message (hint)`. */
function problemsOf(text: string): readonly string[] {
  const problems = catchProblems(() => parseInventory('lab.yaml', text, { roleVars: {}, knownGroups }))
  return problems.map(problem => `${describeProblem(problem)} (${problem.next ?? ''})`)
}

const top = 'lab: own\nprovider: static\n'
const host = (host: string) => `${top}hosts:\n  ${host}\n  w1: { address: 192.0.2.2 }\n`

it.each([
  [
    'no space behind a colon, in braces',
    host('cp: { address:192.0.2.1 }'),
    '4:9 hosts.cp."address:192.0.2.1": a space is missing after the colon (write address: 192.0.2.1)',
  ],
  [
    'no space behind a colon, on a line of its own',
    host('cp:\n    address:192.0.2.1\n    port: 22'),
    '5:5 : a space is missing after the colon (write address: ...)',
  ],
  [
    'no space behind a colon, at the top',
    host('cp: {}').replace('lab: ', 'lab:'),
    '1:1 : a space is missing after the colon (write lab: ...)',
  ],
  [
    'hosts without colons',
    `${top}hosts:\n  cp\n  w1\n`,
    '4:3 hosts: colons are missing after these names (write cp: { ... })',
  ],
  ['one host without a colon', host('cp'), '4:3 : a colon is missing after cp (write cp: { ... })'],
  ['an equals sign', host('cp: { address=192.0.2.1 }'), /^4:9 .*: a colon is missing \(write address: 192\.0\.2\.1\)$/],
  [
    'a comma left out',
    host('cp: { groups: [workers] address: 192.0.2.1 }'),
    '4:27 : a comma is missing before address (add it)',
  ],
  [
    'a brace that is not closed',
    host('cp: { address: 192.0.2.1'),
    '4:7 : this { is not closed (close it, or remove it)',
  ],
  [
    'a quotation mark that is not closed',
    host('cp: { address: "192.0.2.1 }'),
    '4:18 : this " is not closed (close it, or remove it)',
  ],
  ['a tab', host('cp: {}').replace('  cp', '\tcp'), '4:1 : this line begins with a tab (indent it by spaces)'],
  [
    'a range without quotes',
    host('cp: { address: 192.0.2.[1:2] }'),
    '4:26 : a range needs quotes here (write "192.0.2.[1:2]")',
  ],
  ['a name in place of a list', host('cp: { address: 192.0.2.1, groups: workers }'), /\(write \[workers\]\)$/],
  ['a number in quotes', host('cp: { address: 192.0.2.1, port: "22" }'), /\(leave out the quotes\)$/],
  [
    "Ansible's name of a field",
    host('cp: { ansible_host: 192.0.2.1 }'),
    /ansible_host: unknown key \(it is called address here\)$/,
  ],
  [
    "Ansible's spelling of a group",
    host('cp: { address: 192.0.2.1, groups: [control_plane] }'),
    /\(such as control-plane\)$/,
  ],
  ['a no-break space', host('cp: { address:\u00A0192.0.2.1 }'), /there is a non-ASCII space \(U\+00A0\) here/],
  ['a no-break space at the top', host('cp: {}').replace('lab: ', 'lab:\u00A0'), /^1:5 : .*\(U\+00A0\) here/],
  [
    'typographic quotation marks',
    host('cp: { address: “192.0.2.1” }'),
    /^4:18 .*\(U\+201C\) here: replace it by " or leave it out\)$/,
  ],
  [
    'a byte of another encoding',
    host('cp: { address: 192.0.2.1, key: ~/schl\uFFFDssel }'),
    /is not UTF-8 \(save the file as UTF-8\)$/,
  ],
])('explains the mistake: %s', (_, text, expected) => {
  const lines = problemsOf(text)
  expect(lines).toEqual([typeof expected === 'string' ? expected : expect.stringMatching(expected)])
})

it('accepts a byte of another encoding in a comment', () => {
  expect(problemsOf(decodeTextFile(Buffer.from(`# für Ann\n${host('cp: { address: 192.0.2.1 }')}`, 'latin1')))).toEqual(
    [],
  )
})

it('names UTF-16 that has no byte order mark', () => {
  const problems = problemsOf(decodeTextFile(Buffer.from(host('cp: { address: 192.0.2.1 }'), 'utf16le')))
  expect(JSON.stringify(problems)).toContain('UTF-16 without a byte order mark')
})

const fixture = async (path: string) => decodeTextFile(await readFile(new URL(`fixtures/${path}`, import.meta.url)))
const plan = '{\n  "format": "andamio-plan/1",\n  "lab": "own"\n}\n'

it.each([
  ['an Ansible inventory', fixture('from-ansible/hosts.ini'), /andamio import-ansible lab\.yaml --out my\.yaml/],
  ['an Ansible inventory in YAML', fixture('from-ansible/hosts.yaml'), /andamio import-ansible lab\.yaml --out/],
  ['a plan', plan, /--plan lab\.yaml/],
  ['an ssh_config file', 'Host web\n  HostName 192.0.2.1\n', /sshConfig/],
  ['a manifest', 'apiVersion: v1\nkind: Config\n', /begins with lab/],
])('recognises %s, and gives the next step', async (what, text, next) => {
  expect(problemsOf(await text)).toEqual([
    expect.stringMatching(new RegExp(`^1:1 : this is ${what.split(' in ')[0]}.* \\(.*${next.source}`)),
  ])
})
