import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test, vi } from 'vitest'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import { useSharedFolder, writeFolder } from '../../../engine/testing/scratch.ts'
import { callCommand } from '../../testing/in-process.ts'

const folder = useSharedFolder()
const hosts = join(folder, 'hosts')
writeFileSync(hosts, '[masters]\nm1 ansible_host=192.0.2.1\n[nodes]\nn[1:2].lab.example\n')

let output: { stdout: string; stderr: string }
beforeEach(() => {
  output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) {
    vi.spyOn(process[name], 'write').mockImplementation(data => {
      output[name] += data
      return true
    })
  }
  vi.spyOn(console, 'error').mockImplementation(line => {
    output.stderr += `${line}\n`
  })
})

test('shows the inventory and the groups that are still missing', async () => {
  const args = [hosts, '--lab', 'mine', '--group', 'masters=control-plane', '--group', 'nodes=workers']
  expect(await callCommand('import-ansible', args)).toBe(0)
  expect(output.stdout).toContain(
    'lab: mine\nprovider: static\nhosts:\n  m1: { groups: [control-plane], address: 192.0.2.1 }\n',
  )
  expect(output.stderr).toMatch(
    /^3 hosts, 2 groups; 1 comment on what is not carried over\nNo host is in storage, registry, cluster, /,
  )
  expect(output.stderr).toContain('need only your own `roles:`')
})

test('writes a new file and never overwrites one', async () => {
  const out = join(folder, 'my.yaml')
  expect(await callCommand('import-ansible', [hosts, '--out', out])).toBe(0)
  expect(readFileSync(out, 'utf8')).toContain('"n[1:2]": { groups: [nodes], address: "n[1:2].lab.example" }')
  expect(await callCommand('import-ansible', [hosts, '--out', out])).toBe(64)
  expect(output.stderr).toContain('file-unwritable')
})

test('refuses files without hosts', async () => {
  const other = join(folder, 'package.json')
  writeFileSync(other, '{ "name": "x", "scripts": { "a": "b" } }')
  const out = join(folder, 'without-hosts.yaml')
  expect(await callCommand('import-ansible', [other, '--out', out])).toBe(64)
  expect(output.stderr).toMatch(/no host found[\s\S]*ansible-inventory-invalid/)
  expect(existsSync(out)).toBe(false)
})

test.each([
  [[], "missing required argument 'files'"],
  [[join(folder, 'gone')], 'cannot be read: ENOENT'],
  [[hosts, '--lab', 'A B'], '--lab A B: expected a lab name'],
  [[hosts, '--group', 'masters'], '--group masters: expected FROM=TO'],
  [[hosts, '--group', 'gone=workers'], '--group gone=workers: there is no group gone'],
  [[hosts, '--group', 'nodes=a b'], 'a b, for the group nodes, is not a group name'],
])('refuses %s', async (args, why) => {
  expect(await callCommand('import-ansible', args)).toBe(64)
  expect(output.stdout).toBe('')
  expect(output.stderr.replace(/\s+/g, ' ')).toContain(why)
})

const fixture = (name: string) => fileURLToPath(new URL(`./fixtures/${name}`, import.meta.url))
/** Lines of the printed inventory that are not comments. */
const lines = () => output.stdout.split('\n').filter(line => line !== '' && !/^\s*#/.test(line))

test('does not read the secrets that Kubespray keeps beside its inventory', async () => {
  expect(await callCommand('import-ansible', [fixture('kubespray')])).toBe(0)
  expect(lines().filter(line => line.includes('address'))).toEqual([
    '  node1: { groups: [kube-control-plane], address: 192.0.2.1 }',
    '  node2: { groups: [kube-node], address: 192.0.2.2 }',
  ])
  expect(output.stderr).toContain('kubespray/credentials: folders with this name hold secrets\n')
  expect(output.stderr).toContain('try --group kube_control_plane=control-plane --group kube_node=workers.')
  expect(output.stdout + output.stderr).not.toContain('notARealToken')
})

const secret = '9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08'
test.each([
  ['a token', secret],
  ['a password file', `admin,${secret}\n`],
  ['two words', `login ${secret}\n`],
  ['settings of a shell', `export X=1\n${secret}=1\n`],
  ['credentials of a cloud', `[default]\nsecret_key = ${secret}\n`],
  ['credentials without spaces', `[default]\nsecret_key=${secret}\n`],
  ['a key', `-----BEGIN PRIVATE KEY-----\n${secret}\n`],
  ['YAML', `password: ${secret}\n`],
  ['a list in YAML', `hosts: [${secret}]\n`],
])('never prints a secret from %s, in the folder of an inventory or given itself', async (_, text) => {
  const site = writeFolder({ 'hosts.ini': '[workers]\nw1\n', other: text })
  expect(await callCommand('import-ansible', [site])).toBe(0)
  expect(lines()).toContain('  w1: { groups: [workers], address: w1 }')
  await callCommand('import-ansible', [join(site, 'other')])
  expect(output.stdout + output.stderr).not.toContain(secret)
})

test('names a skipped file and the reason, also if no host is left', async () => {
  expect(await callCommand('import-ansible', [fixture('folder-plugin')])).toBe(0)
  const reason = "20-groups.yaml:1:1: this configures Ansible's plugin constructed and lists no hosts itself\n"
  expect(output.stderr).toContain(reason)
  const site = writeFolder({ 'aws_ec2.yml': 'plugin: amazon.aws.aws_ec2\n' })
  expect(await callCommand('import-ansible', [site])).toBe(64)
  const shown = output.stderr.replace(/\s+/g, ' ')
  expect(shown).toContain("aws_ec2.yml:1:1 was skipped: this configures Ansible's plugin amazon.aws.aws_ec2")
  expect(shown).toContain(`ansible-inventory -i ${site} --list --yaml --export`)
})

test('reads user and key from ansible.cfg', async () => {
  expect(await callCommand('import-ansible', [fixture('ansible-cfg/hosts.ini')])).toBe(0)
  expect(lines()).toContain('  w1: { groups: [workers], address: 127.0.0.21, user: deploy, key: ~/.ssh/id_ed25519 }')
  expect(output.stdout).toContain('ansible.cfg (remote_user, private_key_file).\n')
})

test('reads UTF-16, users in addresses and addresses inside the cluster', async () => {
  for (const name of ['utf-16.ini', 'user-at-address.ini', 'kubespray-ip.ini'])
    expect(await callCommand('import-ansible', [fixture(name)])).toBe(0)
  expect(lines().filter(line => line.includes('address'))).toEqual([
    '  w1: { groups: [workers], address: 192.0.2.21 }',
    '  w1: { groups: [workers], address: 127.0.0.21, user: ubuntu }',
    '  host-127-0-0-22: { groups: [workers], address: 127.0.0.22, user: root } # root@127.0.0.22 in Ansible',
    '  node1: { groups: [kube-node], address: 198.51.100.1, internal: 10.3.0.1 }',
  ])
})

test('writes paths relative to the new inventory', async () => {
  const project = writeFolder()
  mkdirSync(join(project, 'inventory'))
  mkdirSync(join(project, 'labs'))
  writeFileSync(join(project, 'ansible.cfg'), '[defaults]\nprivate_key_file = keys/all ; of everybody\n')
  writeFileSync(
    join(project, 'inventory/hosts'),
    'a\nb ansible_ssh_private_key_file=keys/b\nc ansible_ssh_private_key_file="{{ inventory_dir }}/c"\n',
  )
  const out = join(project, 'labs/lab.yaml')
  expect(await callCommand('import-ansible', [join(project, 'inventory/hosts'), '--out', out])).toBe(0)
  const { hosts } = parseInventory(out, readFileSync(out, 'utf8'), { roleVars: {} })
  expect(hosts.map(({ size }) => size.key)).toEqual(['../keys/all', '../keys/b', join(project, 'inventory/c')])
})

test('writes an inventory of many hosts that can be read', async () => {
  const variables = (i: number) => `ansible_user=deploy rack_position_${i}=1 backup_folder=/srv/${i}`
  const all = Array.from(
    { length: 420 },
    (_, i) => `node-${i}.rack.example ansible_host=10.0.${i >> 8}.${i & 255} ${variables(i)}`,
  )
  const [file, out] = [join(folder, 'large.ini'), join(folder, 'large.yaml')]
  writeFileSync(file, `[workers]\n${all.join('\n')}\n`)
  expect(await callCommand('import-ansible', [file, '--out', out])).toBe(0)
  expect(parseInventory(out, readFileSync(out, 'utf8'), { roleVars: {} }).hosts).toHaveLength(420)
})

test('refuses hosts that the new inventory cannot represent, at their place in the old one', async () => {
  const file = join(folder, 'placeholder.ini')
  writeFileSync(file, '[workers]\nw1 ansible_host=<IP>\nw2 ansible_host=192.0.2.1\nw3 ansible_host=192.0.2.1\n')
  expect(await callCommand('import-ansible', [file])).toBe(64)
  expect(output.stdout).toBe('')
  const shown = output.stderr.replace(/\s+/g, ' ')
  expect(shown).toContain(`${file}:2:1 w1: address: expected an IP address or DNS name`)
  expect(shown).toContain(`${file}:4:1 w3: address: is the address of w2, too`)
})
