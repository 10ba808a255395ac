import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { convert } from './convert.ts'
import { readAnsible } from './read.ts'
import { write } from './write.ts'

const folder = useSharedFolder()

function put(name: string, text: string): string {
  writeFiles(folder, { [name]: text })
  return join(folder, name)
}

const noSettings = { vars: new Map(), from: [], folder }

/** Returns the inventory made from these files, without its first line, which has their paths. */
function made(paths: readonly string[], renamed: Readonly<Record<string, string>> = {}): readonly string[] {
  const options = { renamed: new Map(Object.entries(renamed)), settings: noSettings, folder }
  const text = write(convert(readAnsible(paths), options), { lab: 'own', from: paths })
  return text.split('\n').slice(1, -1)
}

const fixtures = fileURLToPath(new URL('fixtures', import.meta.url))

it.each(readdirSync(fixtures).filter(name => !name.endsWith('.json')))('makes a valid inventory from %s', name => {
  expect(made([join(fixtures, name)]).filter(line => line.startsWith('  ')).length).toBeGreaterThan(0)
})

it('keeps the login settings, and shared ones only once', () => {
  const file = put(
    'login.ini',
    `[k8s_nodes]
n[1:3].lab.example
alias ansible_host=192.0.2.9 ansible_port=2222 ansible_ssh_common_args='-J ann@gate:2200,inner -o StrictHostKeyChecking=no'
old ansible_ssh_host=192.0.2.8 ansible_ssh_user=other ansible_ssh_extra_args="-o ProxyCommand='ssh -W %h:%p -q bob@gateway'"
[all:vars]
ansible_user=deploy
ansible_ssh_private_key_file=~/.ssh/lab key
ansible_become=yes
ansible_python_interpreter=/usr/bin/python3
`,
  )
  expect(made([file])).toEqual([
    '# Not carried over: ansible_python_interpreter: not needed, hosts run only sh',
    'lab: own',
    'provider: static',
    'static: { key: "~/.ssh/lab key" } # how to log in to all of them',
    'hosts:',
    '  "n[1:3]": { groups: [k8s-nodes], address: "n[1:3].lab.example", user: deploy }',
    '  # not carried over: ansible_ssh_common_args: StrictHostKeyChecking: host keys are always verified here; accept new ones once with --accept-new-host-keys',
    '  alias: { groups: [k8s-nodes], address: 192.0.2.9, user: deploy, port: 2222, jump: ["ann@gate:2200", inner] }',
    '  old: { groups: [k8s-nodes], address: 192.0.2.8, user: other, jump: [bob@gateway] }',
    'groups:',
    '  k8s-nodes: {} # k8s_nodes in Ansible',
  ])
})

it('converts no secrets, and lists what it leaves out', () => {
  const file = put(
    'secret.yaml',
    `web:
  hosts:
    a: { ansible_password: hunter2, ansible_become_pass: hunter2, token: hunter2, ansible_user: "{{ who }}" }
    b: { ansible_port: !vault "hunter2", ansible_become_user: app }
    c: { ansible_port: 70000 }
    win: { ansible_connection: winrm }
  vars: { api_key: hunter2 }
`,
  )
  const text = made([file]).join('\n')
  expect(text).not.toContain('hunter2')
  expect(text).toContain(
    '# Not carried over: the host win is left out. ansible_connection=winrm: it is not reached by SSH',
  )
  for (const note of [
    'ansible_password: hosts must accept a key',
    'ansible_become_pass: set `sudoPassword: ask`, or set it to a secret, such as secrets.age#sudo',
    'variables that may be secret, for `andamio secrets edit`: token',
    'ansible_user: only Ansible can render its template',
    'ansible_port: it is encrypted',
    'ansible_port: 70000 is not a port',
    'ansible_become_user: the login user always becomes root, with sudo',
    'variables that may be secret, for `andamio secrets edit`: api_key',
  ])
    expect(text).toContain(`  # not carried over: ${note}\n`)
})

it("carries over plain variables, with the values that Ansible's precedence gives each host", () => {
  const file = put(
    'own-vars.yaml',
    `all:
  vars: { ntp: [a.example], url: "http://{{ inventory_hostname }}" }
  children:
    zone: { hosts: { w1: , w2: }, vars: { site: zone, db: "postgres://app:hunter2@db", password_login: no } }
    app: { hosts: { w1: { users: [{ name: ann, pw: hunter2 }], tls: { port: 443 } } }, vars: { site: app } }
`,
  )
  const text = made([file]).join('\n')
  const common = { ntp: ['a.example'], site: 'zone', password_login: false }
  expect(parseInventory('', text, { roleVars: {} }).hosts.map(({ vars }) => vars.imported)).toEqual([
    { ...common, tls: { port: 443 } },
    common,
  ])
  expect(text).toContain('  w2: { groups: [zone], address: w2 }\n')
  expect(text).toContain('# Not carried over: variables with templates: url\n')
  expect(text).not.toContain('hunter2')
})

it('keeps the hosts if their variables do not fit into an inventory', () => {
  const text = made([put('nested.ini', `h a=${'['.repeat(50)}${']'.repeat(50)}\n`)]).join('\n')
  expect(text).toMatch(/Not carried over: all your variables.*40 levels.*\n {2}h: \{ address: h \}$/s)
})

it('reads folders, and the variables beside them', () => {
  put('site/01-hosts', '[masters]\nm1\n[nodes]\nn1\n')
  put('site/02-groups.yaml', 'k8s:\n  children:\n    masters:\n    nodes:\n')
  put('site/notes.md', 'no inventory')
  put('site/group_vars/all.yml', 'ansible_user: deploy\n')
  put('site/group_vars/nodes/a.yml', 'ansible_port: 2200\n')
  put('site/group_vars/nodes/b.yml', 'ansible_port: 2201\n')
  put('site/host_vars/m1', 'ansible_host: 192.0.2.1\n')
  put('site/host_vars/n1.yaml', '$ANSIBLE_VAULT;1.1;AES256\n3132\n')
  const groups = { masters: 'control-plane', nodes: 'workers', k8s: 'cluster' }
  expect(made([join(folder, 'site')], groups)).toEqual([
    `# Not carried over: ${join(folder, 'site/host_vars/n1.yaml')} was skipped: it is encrypted`,
    'lab: own',
    'provider: static',
    'static: { user: deploy } # how to log in to all of them',
    'hosts:',
    '  m1: { groups: [control-plane], address: 192.0.2.1 }',
    '  n1: { groups: [workers], address: n1, port: 2201 }',
    'groups:',
    '  control-plane: {} # masters in Ansible',
    '  workers: {} # nodes in Ansible',
    '  cluster: { children: [control-plane, workers] } # k8s in Ansible',
  ])
})

it('converts names, and keeps them unique', () => {
  const text =
    'web.a.example\nweb.b.example\ndb_1\n10.0.0.1\nLocalhost.lab\n9lives\n[db_1_host]\n[web-a-example]\n[Big_Ones]\nweb.a.example\n'
  expect(made([put('names.ini', text)]).filter(line => /^ {2}\S+: /.test(line))).toEqual([
    '  web-host: { groups: [big-ones], address: web.a.example }',
    '  web-b-example: { address: web.b.example }',
    '  db-1: { address: db_1 }',
    '  host-10-0-0-1: { address: 10.0.0.1 }',
    '  localhost-lab: { address: Localhost.lab }',
    '  host-9lives: { address: "9lives" }',
    '  db-1-host: {} # db_1_host in Ansible',
    '  web-a-example: {}',
    '  big-ones: {} # Big_Ones in Ansible',
  ])
})

const seen = (name: string, text: string): string => {
  const file = put(name, text)
  try {
    convert(readAnsible([file]), { renamed: new Map(), settings: noSettings, folder })
    return 'nothing'
  } catch (error) {
    const { exit, failure } = error as {
      exit: number
      failure: { code: string; place: string; message: string; next: string }
    }
    expect([exit, failure.code]).toEqual([64, 'ansible-inventory-invalid'])
    return `${failure.place.replace(`${folder}/`, '')} ${failure.message.replaceAll(`${folder}/`, '')} (${failure.next.split('.')[0]})`
  }
}

it.each([
  [
    'case.ini',
    'Web1\n  web1\n',
    'case.ini:2:3 the hosts web1 and Web1 (case.ini:1:1) differ only by case (Rename one of them there)',
  ],
  [
    'groups.yaml',
    'Web:\nweb:\n',
    'groups.yaml:2:1 the groups web and Web (groups.yaml:1:1) differ only by case (Rename one of them there)',
  ],
  [
    'alike.ini',
    '[a_b]\n[a-b]\n',
    'alike.ini:2:1 the groups a_b and a-b would both be called a-b (Choose another: --group a-b=NAME)',
  ],
  [
    'circle.ini',
    '[a:children]\nb\n[b:children]\nc\n[c:children]\n a\n',
    'circle.ini:6:2 the group c contains itself: c > a > b > c',
  ],
  [
    'circle.yaml',
    'a:\n  children:\n    b:\n      children:\n        a:\n',
    'circle.yaml:3:5 the group a contains itself: a > b > a',
  ],
  ['self.ini', '[a:children]\na\n', 'self.ini:2:1 the group a contains itself: a > a'],
  [
    'aws_ec2.yml',
    '# hosts of a cloud\nplugin: amazon.aws.aws_ec2\nregions: [eu-west-1]\n',
    "aws_ec2.yml:2:1 this configures Ansible's plugin amazon.aws.aws_ec2 and lists no hosts itself (Have Ansible read it: ansible-inventory -i",
  ],
  [
    'hosts.py',
    '#!/usr/bin/env python3\n',
    'hosts.py:1:1 this is a dynamic inventory script (Have Ansible read it: ansible-inventory -i',
  ],
  [
    'vault.yml',
    '$ANSIBLE_VAULT;1.1;AES256\n31\n',
    'vault.yml:1:1 this is encrypted (Open it first: ansible-vault view',
  ],
  ['vars.ini', '[gone:vars]\na=1\n', 'vars.ini:1:1 [gone:vars]: the group gone is not declared'],
  ['kind.ini', '[a:hots]\n', 'kind.ini:1:1 [a:hots] must be [a], [a:vars] or [a:children]'],
  ['head.ini', '[a b]\n', 'head.ini:1:1 [a b] is not a section: expected [group], [group:vars] or [group:children]'],
  ['word.ini', 'h a\n', 'word.ini:1:1 expected name=value after the name of the host'],
  ['quote.ini', "h a='b\n", 'quote.ini:1:1 a quote is not closed'],
  [
    'ranges.ini',
    Array.from({ length: 2000 }, (_, i) => `a${i}x[1:1000]\n`).join(''),
    'ranges.ini:2:1 more than 1000 hosts',
  ],
  ['repeated.ini', 'a[1:1000]\n'.repeat(2000), 'repeated.ini:101:1 hosts are listed more than 100000 times'],
  ['range.ini', 'h[3:1]\n', 'range.ini:1:1 the range runs backwards: 3 is more than 1'],
  ['list.yaml', 'web:\n  hosts: [a, b]\n', 'list.yaml:2:3 hosts of web must be a map, each name followed by a colon'],
  // Ansible: "Host pattern 64 must be a string. Enclose integers/floats in quotation marks."
  [
    'octal.yaml',
    'web:\n  hosts:\n    0100:\n',
    'octal.yaml:3:5 YAML reads the name of this host as a number (Put the name in quotes there',
  ],
  ['norway.yaml', 'no:\n  hosts:\n    a:\n', 'norway.yaml:1:1 YAML reads the name of this group as true or false'],
  ['bad.yaml', 'web:\n\thosts:\n', 'bad.yaml:2:1 Tabs are not allowed as indentation'],
  ['deep.yaml', `a: ${'['.repeat(20_000)}`, 'deep.yaml:1:1 nested too deeply to be read'],
  [
    'bomb.yaml',
    `a: { vars: { x0: &x0 [1], ${Array.from({ length: 30 }, (_, i) => `x${i + 1}: &x${i + 1} [*x${i}, *x${i}]`).join(', ')} } }`,
    'bomb.yaml:1:',
  ],
])('reports the place of the error in %s', (name, text, expected) => {
  const found = seen(name, text)
  expect(found.startsWith(expected), found).toBe(true)
})

it('reads continued lines that are not indented, and keeps their places', () => {
  const file = put(
    'continued.yaml',
    `web:
  vars:
    motd: "two
lines"
    ports: [ 80,
    443 ]
  hosts:
    a: { ansible_user: ann }
    b: { ansible_host: <IP> }
`,
  )
  expect(() => made([file])).toThrow(
    expect.objectContaining({ failure: expect.objectContaining({ place: `${file}:9:5` }) }),
  )
})

it('treats a deeply nested value as text', () => {
  const file = put('deep.ini', `h a=${'['.repeat(50_000)} ansible_host=192.0.2.1\n`)
  expect(made([file]).at(-1)).toContain('  h: { address: 192.0.2.1, vars: { imported: { a: "[[[')
})

it('shows no control characters of a file', () => {
  expect(made([put('odd.ini', 'h ansible_host=192.0.2.1 "x\x1b[31m=1"\n')]).join('\n')).not.toContain('\x1b')
})
