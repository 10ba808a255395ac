import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { convert } from '../../lab/commands/import-ansible/convert.ts'
import { readAnsible } from '../../lab/commands/import-ansible/read.ts'
import { readSettings } from '../../lab/commands/import-ansible/settings.ts'
import { write } from '../../lab/commands/import-ansible/write.ts'
import type { InventoryError, InventoryProblem } from './document.ts'
import { addressesOf } from './lab.ts'
import { parseInventory } from './parse.ts'
import { catchProblems } from './testing/problems.ts'

const roleVars = {
  base: { swap: false, servers: ['pool.example'], sysctls: { forward: 1 } },
  storage: { path: '/srv', uid: 10001, nodes: addressesOf('cluster') },
}
const lab = `lab: demo
provider: local
local: { subnet: 10.20.0.0/24 }
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 2 }
  worker[1:3]: { groups: [workers], memory: 2G, cpus: 2, vars: { base: { swap: true } } }
  nfs: { groups: [storage], memory: 512M, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers], vars: { base: { servers: [a.example], swap: true } } }
  workers: { vars: { base: { servers: [b.example] } } }
vars:
  storage: { path: /mnt/share }
`

const parse = (text: string, options = {}) => parseInventory('lab.yaml', text, { roleVars, ...options })
const problemsOf = (text: string, options = {}): readonly InventoryProblem[] =>
  catchProblems(() => parse(text, options))
const reportOf = (text: string, options = {}) =>
  problemsOf(text, options).map(({ place, path, message, next }) => `${place} ${path}: ${message} (${next ?? ''})`)

describe('an inventory', () => {
  it('returns hosts with groups, sizes and merged variables', () => {
    const parsed = parse(lab)
    expect(parsed).toMatchObject({
      name: 'demo',
      provider: 'local',
      source: 'mirror',
      settings: { subnet: '10.20.0.0/24' },
    })
    expect(parsed.hosts.map(host => host.name)).toEqual(['cp', 'worker1', 'worker2', 'worker3', 'nfs'])
    expect(parsed.hosts[1]).toEqual({
      name: 'worker1',
      groups: ['all', 'cluster', 'workers'],
      size: { memory: '2G', cpus: 2 },
      vars: { storage: { path: '/mnt/share' }, base: { servers: ['b.example'], swap: true } },
    })
    expect(parsed.hosts[0]?.vars.base).toEqual({ servers: ['a.example'], swap: true })
    expect(Object.fromEntries(parsed.groups)).toEqual({
      all: ['cp', 'worker1', 'worker2', 'worker3', 'nfs'],
      cluster: ['cp', 'worker1', 'worker2', 'worker3'],
      'control-plane': ['cp'],
      workers: ['worker1', 'worker2', 'worker3'],
      storage: ['nfs'],
    })
  })

  it('keeps all hosts of the lab with a limit', () => {
    const parsed = parse(lab, { limit: 'workers' })
    expect(parsed.selected).toEqual(['worker1', 'worker2', 'worker3'])
    expect(parsed.hosts).toHaveLength(5)
    expect(parsed.groups.get('cluster')).toHaveLength(4)
  })

  it.each([
    ['an unknown key', lab.replace('vars:\n', 'vras:\n'), ['lab.yaml:11:1 vras: unknown key (did you mean vars?)']],
    [
      'an unknown field of a host',
      lab.replace('memory: 3G', 'memroy: 3G'),
      [
        'lab.yaml:5:7 hosts.cp.memory: is missing, expected a size in M or G such as 512M or 3G ()',
        'lab.yaml:5:34 hosts.cp.memroy: unknown key (did you mean memory?)',
      ],
    ],
    [
      "another provider's field",
      lab.replace('cpus: 1', 'cpus: 1, type: t3.small'),
      [
        'lab.yaml:7:52 hosts.nfs.type: unknown key (known here: groups, vars, memory, cpus, disk, address, image, userData, release)',
      ],
    ],
    [
      'an unknown provider',
      lab.replace('provider: local', 'provider: lcoal'),
      ['lab.yaml:2:11 provider: expected a provider, got "lcoal" (did you mean local?)'],
    ],
    [
      'no provider',
      lab.replace('provider: local\n', ''),
      ['lab.yaml:1:1 provider: is missing (there are: local, static, ec2, vagrant, multipass, docker)'],
    ],
    [
      'a duplicate host',
      lab.replace('  nfs:', '  cp: { groups: [control-plane], memory: 3G, cpus: 2 }\n  nfs:'),
      ['lab.yaml:7:3 hosts.cp: already exists in line 5 (rename or remove one of the two)'],
    ],
    [
      'a host that a range names, too',
      lab.replace('  nfs:', '  worker2:'),
      ['lab.yaml:7:3 hosts.worker2: host worker2 already exists (it is in worker[1:3], too: rename or remove one)'],
    ],
    [
      'a bad range',
      lab.replace('worker[1:3]', 'worker[3:1]'),
      [
        'lab.yaml:6:3 hosts.worker[3:1]: the range runs backwards: 3 is more than 1 (worker[1:3] is worker1, worker2 and worker3)',
      ],
    ],
    [
      'a name for a shell',
      lab.replace('  nfs:', '  "nfs;reboot":'),
      [
        'lab.yaml:7:3 hosts.nfs;reboot: expected a host name: lower-case letters, digits and hyphens, a letter first, at most 63, not localhost ()',
      ],
    ],
    [
      'a wrong type',
      lab.replace('cpus: 1', 'cpus: two'),
      ['lab.yaml:7:49 hosts.nfs.cpus: expected a number of CPUs, a whole number from 1 to 128, got "two" ()'],
    ],
    [
      'an unknown child group',
      lab.replace('children: [control-plane, workers]', 'children: [control-plane, wokers]'),
      [
        'lab.yaml:9:40 groups.cluster.children.1: unknown group wokers (did you mean workers? A group of your own is declared under groups)',
      ],
    ],
    [
      'a cycle',
      lab.replace('workers: { vars', 'workers: { children: [cluster], vars'),
      ['lab.yaml:9:24 groups.cluster.children: contains itself: cluster > workers > cluster (remove one child group)'],
    ],
    [
      'an unknown role',
      lab.replace('  storage: {', '  storag: {'),
      ['lab.yaml:12:3 vars.storag: unknown role storag (did you mean storage?)'],
    ],
    [
      'an unknown variable',
      lab.replace('path: /mnt', 'paht: /mnt'),
      ['lab.yaml:12:14 vars.storage.paht: storage has no variable paht (did you mean path?)'],
    ],
    [
      'a variable of a wrong type',
      lab.replace('path: /mnt/share', 'uid: root'),
      ['lab.yaml:12:19 vars.storage.uid: expected a number such as 10001, got "root" ()'],
    ],
    [
      'a wrong element of a list of addresses',
      lab.replace('path: /mnt/share', 'nodes: [10.0.0.1, 7]'),
      ['lab.yaml:12:32 vars.storage.nodes.1: expected text such as "10.20.0.11", got 7 ()'],
    ],
    [
      'a control character',
      lab.replace('/mnt/share', '"/mnt/\\e[31m"'),
      ['lab.yaml:12:20 : contains a control character (write plain text, a number, true or false)'],
    ],
    [
      'a key that is a prototype',
      `${lab}  __proto__: { a: 1 }\n`,
      ['lab.yaml:13:3 : a key must be a name (quote it if it is meant to be text)'],
    ],
    [
      'an unknown tag',
      lab.replace('3G', '!!js/function x'),
      ['lab.yaml:5:42 : Unresolved tag: tag:yaml.org,2002:js/function (check indentation, colons and quotes here)'],
    ],
    ['an empty file', '', ['lab.yaml:1:1 : expected an inventory: lab, provider, hosts ..., got nothing ()']],
  ])('refuses %s', (_, text, expected) => {
    expect(reportOf(text)).toEqual(expected)
  })

  it('reports all problems at once', () => {
    const worse = lab
      .replace('demo', 'Demo')
      .replace('3G', '3 GB')
      .replace('cpus: 1', 'cpus: 0')
      .replace('subnet', 'subent')
    expect(reportOf(worse)).toHaveLength(4)
    try {
      parse(worse)
      expect.unreachable()
    } catch (error) {
      const { failure, exit } = error as InventoryError
      expect(exit).toBe(64)
      expect(failure).toMatchObject({
        code: 'inventory-invalid',
        message: 'lab.yaml has 4 errors',
        place: 'lab.yaml:1:6',
      })
      expect(failure.cause?.split('\n')).toHaveLength(4)
    }
  })

  it('reports a role without variables, and where something else is set', () => {
    const versioned = lab.replace('path: /mnt/share', 'version: 1')
    const [place, given] = ['lab.yaml:12:14 vars.storage.version', 'storage has no variable version']
    const none = { roleVars: { ...roleVars, storage: {} } }
    expect(reportOf(versioned, none)).toEqual([`${place}: ${given} (storage has no variables)`])
    const setElsewhere = { storage: { version: 'it is in versions.ts' } }
    expect(reportOf(versioned, { setElsewhere })).toEqual([`${place}: ${given} (it is in versions.ts)`])
  })

  it('reports a mistyped provider together with the rest', () => {
    const worse = lab.replace('provider: local', 'provider: locl\nsauce: mirror').replace('cpus: 1', 'cpus: 0')
    expect(reportOf(worse)).toEqual([
      'lab.yaml:2:11 provider: expected a provider, got "locl" (did you mean local?)',
      'lab.yaml:3:1 sauce: unknown key (did you mean source?)',
      'lab.yaml:8:49 hosts.nfs.cpus: expected a number of CPUs, a whole number from 1 to 128, got 0 ()',
    ])
    expect(reportOf(lab.replace('provider: local', 'provider: locl'))).toHaveLength(1)
  })

  it('refuses a group that no play uses, if the plays are known', () => {
    const knownGroups = ['control-plane', 'workers', 'storage', 'registry']
    expect(reportOf(lab, { knownGroups })).toEqual([])
    expect(reportOf(lab.replace('[storage]', '[storge]'), { knownGroups })).toEqual([
      'lab.yaml:7:19 hosts.nfs.groups.0: unknown group storge (did you mean storage? A group of your own is declared under groups)',
    ])
  })

  it('refuses two names for one address', () => {
    const two = 'lab: own\nprovider: static\nhosts:\n  a: { address: 192.0.2.1 }\n  b: { address: 192.0.2.1 }\n'
    expect(reportOf(two)).toEqual(['lab.yaml:5:17 hosts.b.address: is the address of a, too (b needs one of its own)'])
  })

  it('refuses one address for several hosts, in any notation', () => {
    const hosts = (...own: string[]) =>
      reportOf(
        `lab: own\nprovider: static\nstatic: { port: 2222 }\nhosts:\n${own.map((one, i) => `  h${i}: ${one}\n`).join('')}`,
      )
    expect(hosts('{ address: 192.0.2.1 }', '{ address: 192.0.2.1, port: 2222 }')).toHaveLength(1)
    expect(hosts('{ address: "2001:db8::1" }', '{ address: "2001:DB8:0::1" }')).toHaveLength(1)
    expect(hosts('{ address: web.example }', '{ address: Web.example }')).toHaveLength(1)
    // Machines behind one gateway, each with its own port.
    expect(hosts('{ address: 192.0.2.1 }', '{ address: 192.0.2.1, port: 2223 }')).toEqual([])
    expect(hosts('{ address: 10.0.0.1 }', '{ address: 192.0.2.1, internal: 10.0.0.1 }')).toEqual([
      'lab.yaml:6:39 hosts.h1.internal: is also the internal address of h0 (h1 needs one of its own)',
    ])
  })

  it('refuses hosts with the same internal address', () => {
    const text = readFileSync(new URL('fixtures/same-internal/lab.yaml', import.meta.url), 'utf8')
    expect(reportOf(text)).toEqual([
      'lab.yaml:6:59 hosts.w1.internal: is also the internal address of cp (w1 needs one of its own)',
      'lab.yaml:7:70 hosts.nfs.internal: is also the internal address of cp (nfs needs one of its own)',
    ])
  })

  it('accepts the login names and jump hosts that ssh accepts, as the import of an Ansible inventory writes them', () => {
    const ini = fileURLToPath(new URL('fixtures/login-names/hosts.ini', import.meta.url))
    const folder = dirname(ini)
    const settings = readSettings([ini], { cwd: folder, env: {} })
    const text = write(convert(readAnsible([ini]), { renamed: new Map(), settings, folder }), {
      lab: 'own',
      from: [ini],
    })
    expect(parse(text).hosts.map(({ size }) => size.user ?? size.jump)).toEqual([
      'ann.lee',
      'Ann',
      ['my_bastion'],
      ['[2001:db8::9]:22'],
    ])
  })

  it.each(['-oProxyCommand=x', 'ann lee', 'ann\\tlee', ''])('refuses the login name %j', user => {
    expect(reportOf(`lab: own\nprovider: static\nhosts:\n  a: { address: 192.0.2.1, user: "${user}" }\n`)).toHaveLength(
      1,
    )
    expect(
      reportOf(`lab: own\nprovider: static\nhosts:\n  a: { address: 192.0.2.1, jump: ["${user}@gate"] }\n`),
    ).toHaveLength(1)
  })

  it('ignores variables of roles that only other playbooks play', () => {
    const having = (role: string) => reportOf(lab.replace('  storage: {', `  ${role}\n  storage: {`))
    expect(having('web: { path: /srv/www, workers: 4 }')).toEqual([])
    expect(having('storages: { flavour: ssd }')).toEqual([])
    const near = lab.replace('  storage: {', '  lab: { path: /x }\n  storage: {')
    expect(reportOf(near, { roleVars: { ...roleVars, 'lab-storage': { path: '' } } })).toEqual([
      expect.stringMatching(/^lab\.yaml:12:3 .*unknown role lab.* mean lab-storage\?/),
    ])
    for (const typo of ['storag: { path: /x }', 'Storage: { uid: 7 }', 'stroage: { paht: /x }'])
      expect(having(typo)).toEqual([expect.stringMatching(/^lab\.yaml:12:3 .*unknown role .*did you mean storage\?/)])
  })

  it('reports a misspelt key within a variable, and accepts new ones', () => {
    const having = (value: string) =>
      reportOf(lab.replace('path: /mnt/share', `tls: ${value}`), {
        roleVars: { ...roleVars, storage: { tls: { cert: '', port: 443 } } },
      })
    expect(having('{ crt: a, port: 1 }')).toEqual([])
    expect(having('{ certt: a, port: 1 }')).toEqual([
      'lab.yaml:12:21 vars.storage.tls.certt: unknown key (did you mean cert?)',
    ])
    expect(having('{ cert: a, port: 1, chain: b }')).toEqual([])
  })

  it('accepts any group for a playbook that uses none', () => {
    const own = lab.replace('[storage]', '[storage, web]')
    expect(reportOf(own, { knownGroups: ['control-plane', 'storage'] })).toHaveLength(1)
    expect(reportOf(own, { knownGroups: ['control-plane', 'storage'], anyGroup: true })).toEqual([])
  })

  it('refuses user data that nothing would read, once for a range', () => {
    const host = (image: string) => `lab: demo
provider: local
hosts:
  a[1:3]: { memory: 1G, cpus: 1, userData: a.yaml${image} }
`
    expect(reportOf(host(''))).toEqual([
      'lab.yaml:4:34 hosts.a[1:3].userData: is ignored by this image (user data is for cloud-init: add `image: cloud`)',
    ])
    expect(reportOf(host(', image: cloud'))).toEqual([])
  })
})

describe('merge keys', () => {
  const withHosts = (hosts: string) =>
    parseInventory('lab.yaml', `lab: own\nprovider: static\nhosts:\n${hosts}`, { roleVars: {} })

  it('take what the map does not set itself, from the first map that has it', () => {
    const { hosts } = withHosts(
      '  a: &a { user: ann, address: a }\n  b: &b { user: bob, port: 2 }\n  c: { address: c, <<: [*a, *b] }',
    )
    expect(hosts[2]?.size).toEqual({ address: 'c', user: 'ann', port: 2 })
  })

  it('report a merged mistake once, where it is written', () => {
    expect(() => withHosts('  a: &a { prot: 2 }\n  b: { <<: *a }')).toThrow('hosts.a.prot: unknown key')
  })

  it.each(['a: { <<: text }', 'a: &a { <<: *a }', 'a: { <<: *none }'])('refuse %s', host => {
    expect(() => withHosts(`  ${host}`)).toThrow('a merge key takes earlier maps')
  })
})

describe('roles', () => {
  const withRoles = (roles: string) =>
    parseInventory('lab.yaml', `lab: own\nprovider: static\nhosts: { a: { groups: [web] } }\nroles: ${roles}`, {
      roleVars: {},
      knownGroups: ['workers'],
    })

  it('name groups, which then need no declaration, or hosts', () => {
    const { roles, groups } = withRoles('[./a, { role: b, on: [web, a], stage: before-cluster }]')
    expect(roles).toEqual([
      { role: './a', on: ['all'], stage: 'after-cluster', place: 'lab.yaml:4:9' },
      { role: 'b', on: ['web', 'a'], stage: 'before-cluster', place: 'lab.yaml:4:22' },
    ])
    expect(groups.has('a')).toBe(false)
  })

  it('refuse a group without hosts', () => {
    expect(() => withRoles('[{ role: a, on: web }, { role: b, on: wbe }]')).toThrow('there is no group or host wbe')
  })
})
