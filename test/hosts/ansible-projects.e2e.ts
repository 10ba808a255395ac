/**
 * The jobs of three public Ansible projects that work across hosts, with the installed package on native hosts. Needs
 * root.
 */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { reachAll } from '../support/ansible/guide.ts'
import { type NativeHost, startNativeHosts } from '../support/native-host.ts'
import { createUserProject } from '../support/user-project.ts'

const names = ['store', 'h1', 'h2']
const [{ hosts, sshConfig, remove }, user] = await Promise.all([
  startNativeHosts(names, { volumes: ['/var/lib/docker'] }),
  createUserProject(),
])
afterAll(remove)
afterAll(user.remove)
const [store, h1, h2] = hosts as readonly [NativeHost, NativeHost, NativeHost]

cpSync(new URL('../support/ansible/projects', import.meta.url), user.folder, { recursive: true })
await user.write(
  'lab.yaml',
  `lab: projects
provider: static
static: { sshConfig: ${JSON.stringify(sshConfig)} }
groups: { managers: {}, clients: {} }
hosts:
  store: { groups: [managers] }
  h1: { groups: [managers, clients] }
  h2: { groups: [clients], vars: { node: { labels: [ssd, db] } } }
`,
)
const read = (path: string) => readFileSync(join(user.folder, path), 'utf8')

/** Applies a saved plan to hosts without the project, after which nothing may be left to change. Returns the output. */
async function converge(name: string): Promise<string> {
  const playbook = `node ${name}.mjs --inventory lab.yaml`
  await user.run(`${playbook} --check --out plan.json`, 3)
  const output = await user.run(`node ${name}.mjs --plan plan.json --verbose`)
  for (const flags of ['', '--check', '--limit h1']) expect(await user.changes(`${playbook} ${flags}`)).toEqual([])
  return output
}

test('tinc: all hosts reach each other, and their keys are fetched', async () => {
  await converge('tinc')
  await Promise.all(hosts.map(host => host.sh(reachAll(names.map(name => `${name}.vpn`)))))
  expect(await user.run('sha256sum <fetched/h1')).toBe(`${await h1.sh('sha256sum </etc/tinc/vpn/rsa_key.pub')}\n`)
})

test('Borg: a client writes to its own repository, and cannot read another', async () => {
  await user.write('passphrase', 'correct horse')
  await converge('borg')
  expect(await h1.sh('backup create ::first /etc/hostname; backup extract --stdout ::first')).toBe('h1')
  await expect(h2.sh(`backup list borg@${store.address}:h1`)).rejects.toThrow('not allowed')
})

test('Docker Swarm: hosts join and get their labels, and no token is shown or saved', async () => {
  const output = await converge('swarm')
  const nodes = "docker node inspect -f '{{.Spec.Role}} {{.Spec.Labels}}' h1 h2"
  expect(await store.sh(nodes)).toBe('manager map[plain:true]\nworker map[db:true ssd:true]')

  // Now the token exists, so the plan is made with it.
  await h2.sh('docker swarm leave')
  await store.sh('docker node rm --force h2')
  const check = await user.run('node swarm.mjs --inventory lab.yaml --limit h2 --check --diff --out plan.json', 2)
  const joined = await user.run('node swarm.mjs --plan plan.json --exec-log exec.log --html report.html')
  expect([output, check, joined, ...['plan.json', 'exec.log', 'report.html'].map(read)].join()).not.toContain('SWMTKN')
  expect(await store.sh(nodes)).toContain('worker')
})
