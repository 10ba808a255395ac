import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { loadInventory } from '../../engine/inventory/load.ts'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { catchProblems, describeProblem } from '../../engine/inventory/testing/problems.ts'
import { play } from '../../engine/play/plays/play.ts'
import { inventoryValidator } from './lab-validation.ts'
import * as roles from './roles.ts'

const fixture = (path: string) => fileURLToPath(new URL(`fixtures/${path}`, import.meta.url))
const roleVars = Object.fromEntries(Object.values(roles).map(role => [role.name, role.vars]))

it('reports a duplicate address from ssh_config at the host, not at the common settings', async () => {
  const options = { cwd: process.cwd(), builtinFolder: '', roleVars, needs: inventoryValidator([]) }
  await expect(loadInventory(fixture('shared-by-ssh-config/lab.yaml'), options)).rejects.toMatchObject({
    failure: {
      message: 'hosts.a-root: is at the address of a, too: 127.0.0.21',
      place: expect.stringMatching(/lab\.yaml:7:3$/),
    },
  })
})

const build = [play('Build', { on: 'all', roles: [roles.kubernetes, roles.nfsServer] })]

function problemsOf(hosts: string, steps = build): readonly string[] {
  const text = `lab: own\nprovider: static\nstatic: { sshConfig: none }\nhosts:\n  ${hosts}\ngroups: { cluster: {} }\n`
  const problems = catchProblems(() => parseInventory('lab.yaml', text, { roleVars, needs: inventoryValidator(steps) }))
  return problems.map(describeProblem)
}

it('refuses nodes without an IPv4 address if a cluster is built, and only then', () => {
  const cp = 'cp: { groups: [cluster], address: "2001:db8::1" }'
  expect(problemsOf(cp)).toEqual(['5:37 hosts.cp.address: has only an IPv6 address, and the cluster needs IPv4'])
  expect(problemsOf(cp, [])).toEqual([])
  expect(problemsOf(cp.replace(' }', ', internal: 10.0.0.1 }'))).toEqual([])
  expect(problemsOf(cp.replace('[cluster]', '[others]'))).toEqual([])
})

it('refuses nodes with one address and different ports, because they would contact each other at that address', () => {
  const hosts = (more: string) =>
    `cp: { groups: [cluster], address: 192.0.2.1 }\n  w1: { groups: [cluster], address: 192.0.2.1, port: 2222${more} }`
  expect(problemsOf(hosts(''))).toEqual(['6:37 hosts.w1.address: is also the internal address of cp'])
  expect(problemsOf(hosts(', internal: 10.0.0.2'))).toEqual([])
  expect(problemsOf(hosts(''), [])).toEqual([])
})

it('refuses more nodes than fit into the pod network', () => {
  const workers = (count: number) => `w[1:${count}]: { groups: [workers, cluster], address: "w[1:${count}].lan" }`
  const refused = (count: number) =>
    problemsOf(workers(count))
      .filter(text => text.includes('has room for 256'))
      .map(text => text.replace(/ and .*/, ''))
  expect(refused(256)).toEqual([])
  expect(refused(257)).toEqual(['5:3 hosts.w[1:257]: is over the limit: the lab has 257 nodes,'])
})

it('refuses a value that a role cannot use, at its line', () => {
  const nfs =
    'nfs: { groups: [storage], address: 192.0.2.1 }\nvars: { nfs-server: { path: ~/share, uid: 7 }, manifests: { storagePath: ~/share } }'
  expect(problemsOf(nfs)).toEqual(['6:29 vars.nfs-server.path: not an absolute path in normal form: "~/share"'])
  expect(problemsOf(nfs, [])).toEqual([])
})

it('names the line of an invalid variable, wherever it is set', () => {
  const nfs = 'nfs: { groups: [storage], address: 192.0.2.1'
  const port = 'vars: { nfs-server: { mountdPort: 70000 } }'
  expect(problemsOf(`${nfs}, ${port} }`)).toEqual(['5:83 hosts.nfs.vars.nfs-server.mountdPort: 70000 is not a port'])
  expect(problemsOf(`${nfs} }\n${port}`)).toEqual(['6:35 vars.nfs-server.mountdPort: 70000 is not a port'])
})
