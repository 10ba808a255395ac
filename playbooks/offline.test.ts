// Dry runs of the shipped inventories on a machine without a network, a hypervisor, credentials or caches.

import { promises as dns } from 'node:dns'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test, vi } from 'vitest'
import { proxyVariables } from '../engine/connection/testing/http.ts'
import { AndamioError } from '../engine/errors.ts'
import { writeFolder } from '../engine/testing/scratch.ts'
import { deployment } from '../kube/manifest/testing/objects.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { type PlaybookResult, runInProcess } from '../lab/testing/in-process.ts'
import type { Tool } from '../providers/shared/call-tool.ts'

vi.setConfig({ testTimeout: 120_000 })

// An empty PATH would not do: the programs are also found in their usual folders.
vi.mock('../providers/shared/call-tool.ts', async original => {
  const real = await original<typeof import('../providers/shared/call-tool.ts')>()
  const callTool = (tool: Tool) => Promise.reject(new AndamioError(real.toolMissing(tool)))
  return { ...real, callTool, readToolOutput: callTool, findProgram: async () => undefined }
})

let home: string
beforeEach(() => {
  home = writeFolder()
  // As Node reports it under `unshare --net`.
  vi.spyOn(dns, 'lookup').mockRejectedValue(Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN' }))
})

function check(playbook: string, inventory: string, ...args: readonly string[]): Promise<PlaybookResult> {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  const homes = { HOME: home, XDG_STATE_HOME: home, XDG_CACHE_HOME: join(home, 'cache'), VAGRANT_HOME: home }
  const env = {
    ...homes,
    ...proxyVariables(''),
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  }
  return runInProcess(playbook, ['--check', '--inventory', inventory, ...args], env)
}

const wholeJob = /kubeadm-init cp.*kube-flannel.*kubeadm-join.*PLAY \[Write client credentials\]/s

test.each(['vagrant', 'multipass', 'docker'])('%s shows the whole job, then what would stop it', async inventory => {
  const plan = join(home, 'plan.json')
  const { exit, stdout, stderr } = await check('up', inventory, '--json', '--verbose', '--out', plan)
  expect(stderr).toMatch(wholeJob)
  expect(stderr).toContain('wanted: overlay loaded')
  expect(
    eventsOf(stdout).filter(event => event.type === 'notice' && event.closing && event.level === 'warning'),
  ).toMatchObject([
    { text: expect.stringContaining('The keys of https://pkgs.k8s.io') },
    { text: expect.stringContaining(`${inventory} is not installed`) },
  ])
  expect(stderr).toMatch(/BLOCKED.* is not installed.*The keys of/s)
  expect(stderr.match(/EAI_AGAIN/g)).toHaveLength(1)
  expect(JSON.parse(readFileSync(plan, 'utf8')).changes).toContainEqual(
    expect.objectContaining({ kind: 'apt-repository', attribute: 'key', after: { late: 'key of kubernetes' } }),
  )
  expect(exit).toBe(3)
})

test.each(['vagrant', 'multipass', 'docker'])('down of %s says only that there is no lab', async inventory => {
  const { exit, stdout } = await check('down', inventory)
  expect(stdout.trim().split('\n').slice(1)).toEqual([
    expect.stringContaining(`There is no lab ${inventory}`),
    'Nothing to do: there is nothing to remove',
  ])
  expect(exit).toBe(0)
})

test.each(['docker', 'small', 'raft-docker'])('the pods of %s fit on its workers', async inventory => {
  const { exit, stdout } = await check('up', inventory)
  expect(stdout).not.toContain('more memory')
  expect(exit).toBe(3)
})

test('containers that are too small for their pods are planned, with a warning', async () => {
  const shipped = readFileSync(new URL('../inventory/small.yaml', import.meta.url), 'utf8')
  const container = { name: 'big', image: 'nginx:1.29', resources: { requests: { memory: '2Gi' } } }
  const pods = JSON.stringify(deployment('big', { container }))
  const folder = writeFolder({ 'lab.yaml': `${shipped}apps: { big: ./big }\n`, 'big/all.yaml': pods })
  const { exit, stdout, stderr } = await check('up', join(folder, 'lab.yaml'), '--json', '--verbose')
  expect(stdout).toContain('The pods request more memory than the workers have')
  expect(stderr).toMatch(wholeJob)
  expect(exit).toBe(3)
})

test('ec2 shows hosts, price and plays, but still fails, and saves no plan', async () => {
  const plan = join(home, 'plan.json')
  const { exit, stdout } = await check('up', 'ec2', '--verbose', '--out', plan)
  expect(stdout).toMatch(wholeJob)
  expect(stdout).toMatch(/ec2-instance cp +\+instance t3.*USD.*AWS was not asked.*ec2-no-credentials/s)
  expect([exit, existsSync(plan)]).toEqual([70, false])
})

test.each(['local', 'vagrant', 'multipass', 'docker', 'ec2'])(
  'the plan of %s names the whole job in 100 lines',
  async inventory => {
    const { stdout, stderr } = await check('up', inventory, '--json')
    expect(stderr.trimEnd().split('\n').length, stderr).toBeLessThanOrEqual(100)
    const plays = new Set(eventsOf(stdout).flatMap(event => (event.type === 'resource.end' ? `[${event.play}]` : [])))
    for (const name of [...plays, 'containerd', 'kubeadm', 'nfs-common', 'Flannel', '/mnt/nfs-share'])
      expect(stderr).toContain(name)
  },
)

test("a new lab's plan lists each change of the user's own role and app, and ends with its blocker", async () => {
  const shipped = readFileSync(new URL('../inventory/vagrant.yaml', import.meta.url), 'utf8')
  const hardening = fileURLToPath(new URL('hardening', import.meta.url))
  const folder = writeFolder({
    'lab.yaml': `${shipped}apps: { web: ./web }\nroles: [{ role: ${JSON.stringify(hardening)}, on: cp }]\n`,
    'web/all.yaml': JSON.stringify(deployment('web', { container: { image: 'nginx:1.29' } })),
  })
  const { stdout, stderr } = await check('up', join(folder, 'lab.yaml'))
  expect(stdout, stderr).toMatch(/would change +cluster +manifests: \w+ Deployment default\/web/)
  expect(stdout).toMatch(/hardening: .*sysctl/)
  expect(stdout).not.toMatch(/broker-deployment|certs\.d/)
  expect(stdout).toMatch(/\nChecked: up cannot start: vagrant is not installed.*\n$/)
})
