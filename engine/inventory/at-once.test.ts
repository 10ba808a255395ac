import { expect, it } from 'vitest'
import { type ParseOptions, parseInventory } from './parse.ts'
import { catchProblems, describeProblem } from './testing/problems.ts'

const options: ParseOptions = {
  roleVars: { storage: { path: '/srv', uid: 10001 } },
  knownGroups: ['control-plane', 'workers', 'storage'],
  providers: ['local', 'static'],
  needs: ({ groups, hosts }, refuse) => {
    if (groups.get('storage')?.length === 0) refuse(undefined, 'storage has no hosts', 'add one')
    if (hosts.some(({ size }) => size.user === 'root')) refuse('cp', 'is root', 'be another', 'user')
  },
}

/** `LINE:COLUMN path: message`. */
function problemsOf(text: string, more: Partial<ParseOptions> = {}): readonly string[] {
  const problems = catchProblems(() => parseInventory('lab.yaml', text, { ...options, ...more }))
  return problems.map(describeProblem)
}

const bad = `lab: Demo
provider: lcoal
sauce: mirror
hosts:
  cp: { groups: [contol-plane], memory: 3 GB, cpus: 2 }
  worker[1:3]: { groups: [workers], memory: 2G, cpus: 2, vars: { storage: { paht: /x } } }
  worker2: { groups: workers, memory: 2G, cpus: 2 }
  w[3:1]: { memory: 2G, cpus: 2 }
  nfs: { groups: [storage], memory: 1G, cpus: 1, user: me }
groups:
  cluster: { children: [control-plane, wokers] }
vars:
  storage: { uid: root }
  storag: {}
`

it('reports mistakes of every kind at once, in the order of the file', () => {
  expect(problemsOf(bad).map(line => line.replace(/, (got|whole|a letter).*/, ''))).toEqual([
    '1:6 lab: expected a lab name: up to 20 lower-case letters, digits and hyphens',
    '2:11 provider: expected a provider',
    '3:1 sauce: unknown key',
    '5:18 hosts.cp.groups.0: unknown group contol-plane',
    '5:41 hosts.cp.memory: expected a size in M or G such as 512M or 3G',
    '6:77 hosts.worker[1:3].vars.storage.paht: storage has no variable paht',
    '7:3 hosts.worker2: host worker2 already exists',
    '7:22 hosts.worker2.groups: expected a list of groups',
    '8:3 hosts.w[3:1]: the range runs backwards: 3 is more than 1',
    '9:50 hosts.nfs.user: unknown key',
    '11:40 groups.cluster.children.1: unknown group wokers',
    '13:19 vars.storage.uid: expected a number such as 10001',
    '14:3 vars.storag: unknown role storag',
  ])
})

it('checks the rest of an inventory with an unknown or unsupported provider', () => {
  const rest = ['5:18 hosts.cp.groups.0: unknown group contol-plane', '14:3 vars.storag: unknown role storag']
  for (const [provider, message] of [
    ['nobody', 'expected a provider, got "nobody"'],
    ['ec2', 'ec2 is not part of this version'],
  ] as const) {
    const lines = problemsOf(bad.replace('lcoal', provider))
    expect(lines).toContain(`2:11 provider: ${message}`)
    expect(lines).toEqual(expect.arrayContaining(rest))
    expect(lines).not.toContainEqual(expect.stringMatching(/memory|user/))
  }
  // A version that supports it knows its fields.
  expect(problemsOf(bad.replace('lcoal', 'ec2'), { providers: ['ec2'] })).toContainEqual(
    expect.stringMatching(/cp\.type/),
  )
})

it('reports duplicate names along with the rest, and checks the last of them', () => {
  const twice = bad
    .replace('  w[3:1]', '  cp: { groups: [storag], memory: 1G, cpus: 0 }\n  w[3:1]')
    .replace('cpus: 1, user', 'cpus: 1, cpus: 2, user')
  const lines = problemsOf(`${twice}vars: { storage: { uid: 1, uid: x } }\n`)
  expect(lines.filter(line => /already|hosts\.cp|uid/.test(line))).toEqual([
    '7:3 hosts.worker2: host worker2 already exists',
    '8:3 hosts.cp: already exists in line 5',
    '8:18 hosts.cp.groups.0: unknown group storag',
    expect.stringMatching(/^8:45 hosts\.cp\.cpus: expected/),
    '10:50 hosts.nfs.cpus: already exists in line 10',
    '16:1 vars: already exists in line 13',
    '16:28 vars.storage.uid: already exists in line 16',
    '16:33 vars.storage.uid: expected a number such as 10001, got "x"',
  ])
  expect(lines).toContainEqual('3:1 sauce: unknown key')
})

it('finds duplicate names within lists and through an alias', () => {
  const text = `${lab}vars: { storage: { path: &twice /a, path: *twice } }\nx: [{ a: 1 }, { a: 1, a: 2 }]\n`
  expect(problemsOf(text)).toEqual(
    expect.arrayContaining([
      '7:37 vars.storage.path: already exists in line 7',
      '8:23 x.1.a: already exists in line 8',
    ]),
  )
})

it('does not report missing fields of a host with an invalid name, and quotes an ambiguous name', () => {
  const lines = problemsOf(
    bad.replace('worker[1:3]', 'worker[1:3').replace('memory: 2G, cpus: 2, vars', 'memory: 2, vars'),
  )
  expect(lines.filter(line => line.includes('worker[1:3'))).toEqual([
    '6:3 hosts."worker[1:3": a range is written name[1:3]',
    expect.stringMatching(/^6:44 hosts\."worker\[1:3"\.memory: expected/),
    expect.stringMatching(/paht/),
  ])
})

it('reports a cycle of groups along with the rest', () => {
  const circle = bad.replace('wokers]', 'cluster]')
  expect(problemsOf(circle)).toEqual(
    expect.arrayContaining([
      '11:24 groups.cluster.children: contains itself: cluster > cluster',
      '14:3 vars.storag: unknown role storag',
    ]),
  )
})

const lab = `lab: demo
provider: static
static: { user: root }
hosts:
  cp: { groups: [control-plane], address: 192.0.2.1 }
  nfs: { groups: [workers], address: 192.0.2.2, port: 0 }
`

it('checks the lab as a whole at the same time, unless its groups are invalid', () => {
  expect(problemsOf(lab)).toEqual([
    '4:1 hosts: storage has no hosts',
    expect.stringMatching(/^6:55 hosts\.nfs\.port: expected/),
  ])
  expect(problemsOf(lab.replace('[workers]', '[storge]'))).toEqual([
    '6:19 hosts.nfs.groups.0: unknown group storge',
    expect.stringMatching(/^6:54 hosts\.nfs\.port/),
  ])
})

it('reports a problem with a field at its line: at the host, or among the settings', () => {
  const stored = lab.replace('[workers]', '[storage]').replace(', port: 0', ', user: root')
  expect(problemsOf(stored)).toEqual(['3:17 static.user: is root'])
  expect(problemsOf(stored.replace('192.0.2.1 }', '192.0.2.1, user: root }'))).toEqual(['5:60 hosts.cp.user: is root'])
})

it('checks no fields of a missing provider, and reports a second document', () => {
  expect(problemsOf(lab.replace('provider: static', 'provdier: static').replace(', port: 0', ''))).toEqual([
    '1:1 provider: is missing',
    '2:1 provdier: unknown key',
  ])
  expect(problemsOf(`${lab}---\n${lab}`)).toEqual(['7:1 : a second document begins here'])
})

it.each([
  ['a bracket that is not closed', 'lab: demo\nhosts:\n  cp: { groups: [a, memory: 3G\n  b: {}\n', '3:17'],
  ['a key with a comma left out', 'hosts:\n  cp: { groups: [a] memory: 3G }\n', '2:21'],
  ['an indented line after text', 'lab: demo\n hosts:\n  a: b\n', '1:6'],
])('reports %s once', (_, text, place) => {
  expect(problemsOf(text)).toEqual([expect.stringMatching(new RegExp(`^${place} `))])
})

it('distinguishes an undefined alias from one that expands to too much', () => {
  expect(problemsOf('lab: &a demo\nprovider: *b\n')).toEqual([expect.stringMatching(/Unresolved alias .*: b$/)])
})

it.each(['&a { x: *a }', '&a [[ 1, *a ]]'])('names the place of an alias within its own anchor: %s', value => {
  expect(problemsOf(`lab: demo\nvars: { demo: { data: ${value} } }\n`)).toEqual([
    expect.stringMatching(/^2:3\d .*the alias \*a is inside its own anchor/),
  ])
})
