import { describe, expect, test } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { type AnyRole, inventoryView } from '../../engine/play/roles/role.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import type { Json } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { absent, flatResources, present } from '../../engine/resource/resource.ts'
import { parseHostState, summarize, surveyFact } from '../../kube/control-plane/survey.ts'
import { nodes } from '../../kube/nodes/target.ts'
import { addons } from '../../roles/addons/role.ts'
import { controlPlane, secretsEncryption } from '../../roles/control-plane/role.ts'
import { kubelet } from '../../roles/kubelet/role.ts'
import { validateControlPlane, validateKubernetesVersion } from './control-plane-validation.ts'

type Vars = LabHosts['vars']

function labWith(count: number, vars: Vars = {}, varsOfLast = vars): LabHosts {
  const names = Array.from({ length: count }, (_, index) => `cp${index + 1}`)
  const lab = labOf(names, { 'control-plane': names })
  return {
    ...lab,
    vars,
    hosts: lab.hosts.map(host => ({ ...host, vars: host.name === names.at(-1) ? varsOfLast : vars })),
  }
}

function refusals(lab: LabHosts, surveys = true): readonly string[] {
  const messages: string[] = []
  validateControlPlane(lab, (_, message) => void messages.push(message), surveys)
  return messages
}

test('accepts 1, 3 or 5 control planes, and only one in a playbook without the survey', () => {
  const accepted = (surveys: boolean) =>
    [0, 1, 2, 3, 4, 5, 6, 7].filter(n => refusals(labWith(n), surveys).length === 0)
  expect([accepted(true), accepted(false)]).toEqual([[1, 3, 5], [1]])
})

test('control planes share their settings, except for the preflight checks', () => {
  const onLast = (vars: Vars[string]) => refusals(labWith(3, {}, { 'control-plane': vars }))
  expect(onLast({ encryptionKey: 2 })).toEqual(['has another encryptionKey than cp1'])
  expect(onLast({ ignorePreflightErrors: ['Mem'] })).toEqual([])
})

test.each<[Vars[string], string]>([
  [{ apiServerFlags: { 'service-cluster-ip-range': '10.1.0.0/16' } }, '--service-cluster-ip-range cannot be set'],
  [{ controllerManagerFlags: { 'cluster-cidr': '10.2.0.0/16' } }, '--cluster-cidr cannot be set'],
  [{ schedulerFlags: { 'leader-elect': false } }, '--leader-elect cannot be set'],
  [{ etcdFlags: { 'data-dir': '/srv/etcd' } }, '--data-dir cannot be set'],
  [{ etcdFlags: { 'initial-cluster-state': 'new' } }, '--initial-cluster-state cannot be set'],
  [{ schedulerFlags: { '--v': 1 } }, '--v has leading dashes'],
  [{ apiServerFlags: { 'api-audiences': ['a', 'b'] } }, '--api-audiences must be a scalar value'],
  [{ apiServerMounts: ['var/log'] }, 'var/log is not the absolute path of a folder'],
  [{ encryptSecrets: 'no' }, 'expected true or false, got no'],
  [{ encryptSecrets: true, apiServerFlags: { 'encryption-provider-config': '/a' } }, 'config is set too'],
  [{ encryptionKey: 0 }, '0 is not a valid key number'],
])('refuses %j', (vars, message) => {
  expect(refusals(labWith(1, { 'control-plane': vars }))).toEqual([expect.stringContaining(message)])
})

describe('on a built lab', () => {
  const member = { ...parseHostState(''), cluster: 'test', hasData: true, ca: 'CA', version: '1.36.3', keys: ['key1'] }
  const survey = summarize('test', new Map([['cp1', present(member)]]))

  /** What each resource gives kubeadm's dry run to compare with, and what it would change on an empty host. */
  async function desiredState(lab: LabHosts): Promise<readonly unknown[]> {
    const early = inventoryView(lab, 'cp1', { [surveyFact]: survey })
    const view = { ...early, lab: { ...early.lab, addressOf: () => new Late('address', () => '10.0.0.10') } }
    const roles: readonly AnyRole[] = [kubelet, controlPlane, secretsEncryption, addons]
    const state: unknown[] = []
    async function read(_: string, script: string) {
      state.push(script)
      return present('')
    }
    const reader = { read, api: async () => present({ get: async () => undefined }) }
    for (const role of roles)
      for (const { probe, diff } of flatResources(role.resources(view.varsOf(role), view), role.name)) {
        const isOnNodes = probe.of === 'api' && probe.target === nodes
        const answer = isOnNodes ? await (probe as ApiProbe<Json>).read(reader) : absent
        state.push(answer.is === 'unknown' ? answer.why : diff(answer, { change: () => false }))
      }
    return JSON.parse(JSON.stringify(state))
  }

  /** A value other than the default, for each variable. */
  const values: Readonly<Record<string, Json>> = {
    certSANs: ['api.lab.test'],
    ignorePreflightErrors: ['Mem'],
    apiServerMounts: ['/var/log/kubernetes'],
    apiServerFlags: { v: 2 },
    controllerManagerFlags: { v: 2 },
    schedulerFlags: { v: 2 },
    etcdFlags: { 'log-level': 'warn' },
    encryptSecrets: false,
    encryptionKey: 2,
    config: { maxPods: 50 },
    labels: { disk: 'ssd' },
    taints: ['gpu=yes:NoSchedule'],
    proxyMode: 'nftables',
    corefile: '.:53 {}',
  }
  const variables = [controlPlane, kubelet, addons].flatMap(({ name, vars }) =>
    Object.keys(vars).map(variable => [variable, name] as const),
  )

  test('the same inventory gives the same desired state', async () => {
    expect(await desiredState(labWith(1))).toEqual(await desiredState(labWith(1)))
  })

  test.each(variables)('%s of %s changes the desired state, or is refused', async (variable, role) => {
    expect(Object.keys(values)).toContain(variable)
    const lab = labWith(1, { [role]: { [variable]: values[variable] ?? null } })
    const outcome = async (of: LabHosts) => [refusals(of), await desiredState(of)]
    expect(await outcome(lab)).not.toEqual(await outcome(labWith(1)))
  })
})

test.each([
  ['1.37.3', 'mirror', true, []],
  ['1.37.9', 'upstream', true, []],
  ['1.37.9', 'mirror', true, ['the mirror cannot build 1.37.9']],
  ['1.37', 'upstream', true, ['1.37 is not a complete version']],
  ['1.39.0', 'upstream', true, ['Kubernetes 1.39 is not supported']],
  ['1.37.3', 'mirror', false, ['this playbook cannot upgrade a lab']],
] as const)('the version %s from %s, with the survey: %s', (version, source, surveys, expected) => {
  const messages: string[] = []
  const lab = { ...labWith(1, { kubernetes: { version } }), source }
  validateKubernetesVersion(lab, (_, message) => void messages.push(message), surveys)
  expect(messages).toEqual(expected)
})
