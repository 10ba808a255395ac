import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import type { Json } from '../../engine/report/events.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { needs } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import volumes from '../../systems/volumes/system.ts'
import { changesOnEmptyHost, contentHash, names, resourcesOf } from '../testing/role-fixture.ts'
import { nfsServer, nfsServerNarrowed } from './role.ts'

test('writes settings before the package starts the server, and exports before the unit is checked', () => {
  expect(names(resourcesOf(nfsServer, { host: 'nfs' }))).toEqual([
    'directory /etc/nfs.conf.d',
    'file /etc/nfs.conf.d/andamio.conf',
    'apt-packages nfs-kernel-server',
    'directory /mnt/nfs-share',
    'directory /mnt/nfs-share/FileManagerDir',
    'export-record of the lab',
    'nfs-export /mnt/nfs-share',
    'systemd-unit rpcbind.service',
    'systemd-unit nfs-server.service',
    'systemd-unit nfs-mountd.service',
  ])
})

test('only nodes of the cluster may mount the export, and one user owns all files', () => {
  const resources = resourcesOf(nfsServer, { host: 'nfs' })
  const options = '(rw,sync,no_subtree_check,all_squash,anonuid=10001,anongid=10001)'
  const clients = ['10.55.0.11', '10.55.0.12', '10.55.0.13', '10.55.0.14']
  expect(changesOnEmptyHost(resources, 'nfs-export /mnt/nfs-share')).toEqual({
    clients,
    options: options.slice(1, -1).split(','),
    file: contentHash(`/mnt/nfs-share ${clients.map(client => client + options).join(' ')}\n`),
  })
  expect(changesOnEmptyHost(resources, 'directory /mnt/nfs-share')).toMatchObject({
    owner: '10001:10001',
    mode: '0770',
  })
  expect(changesOnEmptyHost(resources, 'directory /mnt/nfs-share/FileManagerDir')).toMatchObject({
    owner: '10001:10001',
    mode: '0770',
  })
})

test("the provisioner's volumes get an export that keeps owners, and the main one stays as it is", () => {
  const lab = { host: 'nfs', facts: { systems: [volumes] }, others: { volumes: { installed: true } } }
  const [resources, path] = [resourcesOf(nfsServer, lab), '/mnt/nfs-share/volumes/claims']
  const own = names(resources).filter(name => name.endsWith(path))
  expect(own).toEqual(['directory', 'mount', 'nfs-export'].map(kind => `${kind} ${path}`))
  expect(changesOnEmptyHost(resources, `directory ${path}`)).toMatchObject({ owner: '10001:10001' })
  const clients = [11, 12, 13, 14].map(last => `10.55.0.${last}(rw,sync,subtree_check,no_root_squash)`)
  expect(changesOnEmptyHost(resources, `nfs-export ${path}`).file).toBe(contentHash(`${path} ${clients.join(' ')}\n`))
  expect(changesOnEmptyHost(resources, 'nfs-export /mnt/nfs-share')).toEqual(
    changesOnEmptyHost(resourcesOf(nfsServer, { host: 'nfs' }), 'nfs-export /mnt/nfs-share'),
  )
  expect(names(resourcesOf(nfsServerNarrowed, lab))).toContain(`nfs-export ${path}`)
})

test('the plan is complete before all nodes have an address', () => {
  const resources = resourcesOf(nfsServer, { host: 'nfs', absentHosts: ['worker3'] })
  const late = { late: 'addresses of cluster' }
  expect(changesOnEmptyHost(resources, 'nfs-export /mnt/nfs-share')).toMatchObject({ clients: late, file: late })
})

test('mountd listens on a fixed port, which a firewall can allow', () => {
  const resources = resourcesOf(nfsServer, { host: 'nfs', vars: { mountdPort: 30048 } })
  expect(changesOnEmptyHost(resources, 'file /etc/nfs.conf.d/andamio.conf')).toMatchObject({
    content: contentHash('[mountd]\nport=30048\n'),
  })
})

test('a leaving node keeps access to the export until it is drained', () => {
  const leaving = { exported: { '10.55.0.14': [], '10.55.0.99': [] }, file: null }
  const clients = (role: typeof nfsServer | typeof nfsServerNarrowed, facts: Readonly<Record<string, unknown>>) =>
    resourcesOf(role, { host: 'nfs', facts })
      .find(({ kind }) => kind === 'nfs-export')
      ?.diff(present(leaving), { change: () => false })
      .find(({ attribute }) => attribute === 'clients')?.after
  const nodes = ['10.55.0.11', '10.55.0.12', '10.55.0.13', '10.55.0.14']
  expect(clients(nfsServer, { 'nodes that leave': 'kept' })).toEqual([...nodes, '10.55.0.99'])
  expect(clients(nfsServerNarrowed, {})).toEqual(nodes)
  expect(clients(nfsServer, {})).toEqual(nodes)
})

test.runIf(needs('linux')).each([
  ['/home', true],
  ['/home/ana', true],
  ['/var', true],
  ['/home/share', false],
  ['/home/ana/share', false],
  ['/var/lib/share', false],
] as const)('an export in %s locks out the login ana, or the system: %s', (path, isRefused) => {
  const bin = writeFolder()
  // The format of passwd(5).
  writeProgram(bin, 'getent', 'echo "$2:x:1000:1000::/home/$2:/bin/sh"')
  const [first] = resourcesOf(nfsServer, { host: 'nfs', vars: { path } })
  const script = first?.kind === 'assertion' && first.probe.of === 'host' ? first.probe.script({} as never) : ''
  const env = { SUDO_USER: 'ana', PATH: `${bin}:${process.env.PATH}` }
  const found = execFileSync('sh', ['-ec', script], { env, encoding: 'utf8' }).trim()
  expect(found !== '').toBe(isRefused)
})

/** The options and warnings in the plan of a new export. */
function planOf(vars: Readonly<Record<string, Json>>, path = '/mnt/nfs-share') {
  const resource = resourcesOf(nfsServer, { host: 'nfs', vars }).find(
    one => one.kind === 'nfs-export' && one.id === path,
  )
  const changes = resource?.diff(absent, { change: () => false }) ?? []
  const { options, clients } = Object.fromEntries(changes.map(({ attribute, after }) => [attribute, after]))
  return { options: String(options), clients, warnings: resource?.warnings?.(absent, changes) }
}

test('an option replaces its opposite, and the others stay', () => {
  expect(planOf({ options: ['async', 'no_wdelay'] })).toMatchObject({
    options: 'rw,async,no_subtree_check,all_squash,anonuid=10001,anongid=10001,no_wdelay',
    warnings: [],
  })
  expect(planOf({ options: ['rw', 'no_root_squash'] }).options).toMatch(/,no_all_squash,.*,no_root_squash$/)
})

test.each(['insecure', 'no_root_squash', 'crossmnt', 'ro', 'sec=krb5p', 'fsid=0', 'anonuid=7'])(
  'the plan names the option %s',
  option => expect(planOf({ options: [option] }).warnings).toContainEqual(expect.stringContaining(`with ${option}:`)),
)

test('a further export goes to the nodes, or to its own clients', () => {
  const exports: Json = [{ path: '/srv/a' }, { path: '/srv/b', to: ['*'], options: ['ro'] }]
  expect(planOf({ exports }, '/srv/a')).toMatchObject({ clients: planOf({}).clients, warnings: [] })
  expect(planOf({ exports }, '/srv/b')).toEqual({
    options: expect.stringMatching(/^ro,sync,/),
    clients: ['*'],
    warnings: [expect.stringContaining('is exported to *')],
  })
})

test.each<[Record<string, Json>, string]>([
  [{ options: ['asinc'] }, 'did you mean async?'],
  [{ options: ['rw) *(rw'] }, 'one option of exports(5) in each item'],
  [{ options: ['rw,async'] }, 'is not supported'],
  [{ exports: ['/srv/a'] }, 'write { path'],
  [{ exports: [{ path: '/srv/a', clients: ['*'] }] }, 'write { path'],
  [{ exports: [{ path: '/mnt/nfs-share' }] }, 'exported already'],
])('%j is refused', (vars, message) => expect(() => planOf(vars)).toThrow(message))
