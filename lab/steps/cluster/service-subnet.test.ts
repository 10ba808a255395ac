import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { labOf, runningOnLocalhost } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Json } from '../../../engine/report/events.ts'
import { type Answer, absent, present, unknown } from '../../../engine/resource/resource.ts'
import { write } from '../../../engine/testing/files.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import {
  type ControlPlaneState,
  hostStateScript,
  parseHostState,
  summarize,
} from '../../../kube/control-plane/survey.ts'
import { initConfig, nodePaths } from '../../../kube/kubeadm/config.ts'
import { defaultPodSubnet } from '../../../kube/nodes/pod-network.ts'
import { serviceSubnetOf } from '../../../kube/nodes/service-subnet.ts'
import { nodeSettingsOf } from '../../../roles/kubelet/role.ts'
import { keepServiceSubnet, publishServiceSubnet } from './service-subnet.ts'

type Vars = Readonly<Record<string, Readonly<Record<string, Json>>>>

/** The hosts `cp` and `worker`, in a network such as `10.97.0`. `filtered` is the range in the worker's unit. */
function labIn(network: string | undefined, vars: Vars = {}, filtered = '') {
  const warnings: string[] = []
  const hosts = ['cp', 'worker']
  const lab = { ...labOf(hosts, { 'control-plane': ['cp'], cluster: hosts }), vars }
  const run = createRun({
    lab,
    emit: event => event.type === 'notice' && event.level === 'warning' && warnings.push(event.text),
  })
  if (network)
    run.hosts.found = new Map(
      hosts.map((host, i) => [host, { ...runningOnLocalhost, address: `${network}.${76 + i}` }]),
    )
  const reach = { ...run.reach(), readOn: async () => present(filtered) }
  run.reach = () => reach
  return {
    run,
    warnings,
    async decide(controlPlane: Answer<ControlPlaneState> = absent): Promise<string> {
      const controlPlanes = new Map([['cp', controlPlane]])
      await publishServiceSubnet(run, { controlPlanes, etcdHosts: new Map() }, summarize(lab.name, controlPlanes))
      return serviceSubnetOf(run.view('worker'))
    },
  }
}

/** What the survey reads on a control plane that has been initialized with this range. */
function initialized(
  serviceSubnet: string,
  { lab = 'test', hasConfig = true, flag = serviceSubnet, podSubnet = defaultPodSubnet } = {},
): Answer<ControlPlaneState> {
  const paths = nodePaths(writeFolder())
  const settings = { lab, host: 'cp', address: '192.0.2.1', kubernetesVersion: '1.36.3', podSubnet, serviceSubnet }
  if (hasConfig) write(paths.initConfig, initConfig(settings))
  write(paths.adminConf, `  name: ${lab}\n`)
  write(`${paths.manifests}/kube-apiserver.yaml`, `    - --service-cluster-ip-range=${flag}\n`)
  return present(parseHostState(execFileSync('sh', ['-c', hostStateScript(paths)], { encoding: 'utf8' }), paths))
}

const pin = (subnet: string): Vars => ({ 'service-network': { subnet } })
const refusal = (code: string) => ({ failure: { code } })

test.each([
  ['192.168.252', '10.96.0.0/12'],
  [undefined, '10.96.0.0/12'],
  ['10.97.0', '10.245.0.0/16'],
])('a new lab with hosts in %s gets %s, and kubeadm too', async (network, subnet) => {
  const { run, decide, warnings } = labIn(network)
  expect(await decide()).toBe(subnet)
  expect(nodeSettingsOf(run.view('worker'), '1.36.3').serviceSubnet).toBe(subnet)
  expect(warnings).toEqual([])
})

test("a new lab avoids the networks of its hosts' other cards", async () => {
  const { run, decide } = labIn('10.97.0')
  run.facts.set('addresses of worker', ['10.97.0.77', '10.245.3.4'])
  expect(await decide()).toBe('172.28.0.0/16')
})

test('a new lab gets the range of its inventory, unless it has hosts in it or in that of the pods', async () => {
  expect(await labIn('10.97.0', pin('172.20.0.0/16')).decide()).toBe('172.20.0.0/16')
  await expect(labIn('10.97.0', pin('10.97.0.0/16')).decide()).rejects.toMatchObject(refusal('network-overlap'))
  await expect(labIn('10.244.9').decide()).rejects.toMatchObject(refusal('network-overlap'))
})

test('an existing lab keeps its range, also after an edit of the manifest or the loss of our configuration', async () => {
  expect(await labIn('10.55.0').decide(initialized('10.245.0.0/16'))).toBe('10.245.0.0/16')
  expect(await labIn('10.55.0').decide(initialized('10.96.0.0/12', { flag: '10.1.0.0/16' }))).toBe('10.96.0.0/12')
  expect(await labIn('10.55.0').decide(initialized('10.245.0.0/16', { hasConfig: false }))).toBe('10.245.0.0/16')
})

test('the workers say what the range is while the control plane is silent', async () => {
  expect(await labIn('10.55.0', {}, '10.245.0.0/16').decide(unknown('it is stopped'))).toBe('10.245.0.0/16')
})

test("another lab's cluster, which is taken over, does not decide the range", async () => {
  expect(await labIn('10.97.0').decide(initialized('10.96.0.0/12', { lab: 'other' }))).toBe('10.245.0.0/16')
})

test('the range of an existing lab cannot change', async () => {
  const changed = labIn('10.55.0', pin('10.245.0.0/16')).decide(initialized('10.96.0.0/12'))
  await expect(changed).rejects.toMatchObject(refusal('service-subnet-differs'))
  expect(await labIn('10.55.0', pin('10.96.0.0/12')).decide(initialized('10.96.0.0/12'))).toBe('10.96.0.0/12')
})

test('a new lab gets the pod range of its inventory, and Services outside it', async () => {
  const { run, decide } = labIn('10.244.9', { flannel: { subnet: '10.100.0.0/16' } })
  expect(await decide()).toBe('10.245.0.0/16')
  expect(nodeSettingsOf(run.view('worker'), '1.36.3').podSubnet).toBe('10.100.0.0/16')
})

test('the pod range of an existing lab or a backup cannot change, also not back to the default', async () => {
  const [services, podSubnet] = ['10.96.0.0/12', '10.42.0.0/16']
  const vars = { flannel: { subnet: podSubnet } }
  await expect(labIn('10.55.0', vars).decide(initialized(services))).rejects.toMatchObject(
    refusal('pod-subnet-differs'),
  )
  await expect(labIn('10.55.0').decide(initialized(services, { podSubnet }))).rejects.toThrow(`is ${podSubnet}`)
  expect(await labIn('10.55.0', vars).decide(initialized(services, { podSubnet }))).toBe(services)
  expect(() => keepServiceSubnet(labIn('10.55.0', vars).run, { file: 'monday' })).toThrow('monday is 10.244.0.0/16')
  keepServiceSubnet(labIn('10.55.0', vars).run, { file: 'monday', podSubnet })
})

test('an existing lab with hosts in its range goes on with a warning, unless kube-proxy would cut them off', async () => {
  const { decide, warnings } = labIn('10.97.0')
  expect(await decide(initialized('10.96.0.0/12'))).toBe('10.96.0.0/12')
  expect(warnings).toEqual([expect.stringContaining('contains cp (10.97.0.76), worker (10.97.0.77)')])
  const nftables = labIn('10.97.0', { addons: { proxyMode: 'nftables' } }).decide(initialized('10.96.0.0/12'))
  await expect(nftables).rejects.toMatchObject(refusal('network-overlap'))
})

test.each([
  ['10.245.0.0/16', '10.245.0.0/16'],
  [undefined, '10.96.0.0/12'],
])('a backup that records %s is restored with %s, whatever the hosts have', async (serviceSubnet, restored) => {
  const backup = { file: 'monday.tar.age', serviceSubnet }
  const { run, decide } = labIn('10.97.0')
  keepServiceSubnet(run, backup)
  expect(await decide(initialized('172.28.0.0/16'))).toBe(restored)
  expect(() => keepServiceSubnet(labIn('10.55.0', pin('172.20.0.0/16')).run, backup)).toThrow(
    `monday.tar.age is ${restored}`,
  )
})
