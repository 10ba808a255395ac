import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import type { HostWriter, RunOptions } from '../../engine/resource/host.ts'
import { Late } from '../../engine/resource/late.ts'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from './config.ts'
import {
  type ControlPlane,
  evaluateControlPlane,
  type InitState,
  initStateScript,
  isSafeToReset,
  kubeadmInit,
  parseInitState,
  runInit,
} from './init.ts'

suiteNeeds('linux')

const root = useEmptyFolder()

const conf = (cluster: string, user = '') =>
  `apiVersion: v1\nclusters:\n- cluster:\n    server: https://10.0.0.10:6443\n  name: ${cluster}\ncontexts:\n- context: {}\n  name: me@${cluster}\n${user}`

const nothing: InitState = {
  cluster: null,
  adminConf: false,
  begun: false,
  foundKeys: false,
  finalized: false,
  manifests: false,
  etcdMember: false,
  listening: false,
}
const whole: InitState = {
  cluster: 'lab',
  adminConf: true,
  begun: false,
  foundKeys: false,
  finalized: true,
  manifests: true,
  etcdMember: true,
  listening: true,
}

describe.each(['dash', 'bash'])('the evidence on disk, read by %s', shell => {
  const look = () => parseInitState(execFileSync(shell, ['-c', initStateScript(nodePaths(root))], { encoding: 'utf8' }))

  test('an empty host has no evidence', () => {
    expect(look()).toEqual(nothing)
  })

  test('a complete control plane has all evidence', () => {
    const paths = nodePaths(root)
    write(paths.adminConf, conf('lab'))
    write(paths.kubeletConf, conf('lab', '    client-certificate: /var/lib/kubelet/pki/kubelet-client-current.pem\n'))
    write(`${paths.manifests}/etcd.yaml`)
    write(`${paths.etcdMember}/wal`)
    write(`${paths.procNet}/tcp`)
    write(
      `${paths.procNet}/tcp6`,
      '   0: 00000000000000000000000000000000:192B 00000000000000000000000000000000:0000 0A 0\n',
    )
    expect(look()).toEqual(whole)
  })

  test('a connection to port 6443 elsewhere is not a listener here', () => {
    write(
      `${nodePaths(root).procNet}/tcp`,
      '   0: 0A00370A:C350 0B00370A:192B 01 0\n   1: 0A00370A:192B 0B00370A:C350 01 0\n',
    )
    expect(look().listening).toBe(false)
  })

  test('a partly written admin.conf counts as existing, and names no cluster', () => {
    write(nodePaths(root).adminConf, 'apiVersion: v1\nclu')
    expect(look()).toEqual({ ...nothing, adminConf: true })
  })

  test("a worker's kubelet.conf names the cluster as the kubelet wrote it", () => {
    write(nodePaths(root).kubeletConf, conf('default-cluster'))
    expect(look().cluster).toBe('default-cluster')
  })
})

describe('judging the state', () => {
  const answering = present({ failing: [], missing: [] })

  test('ready, if the API says so and nothing is missing', () => {
    expect(evaluateControlPlane(present(whole), answering, 'cp')).toEqual(
      present({ ...whole, api: 'ready', lacking: [] }),
    )
  })

  test('an API that answers the host but not us is unknown, never down', () => {
    expect(evaluateControlPlane(present(whole), unknown('timed out'), 'cp').is).toBe('unknown')
  })

  test('the API is down only if nothing listens', () => {
    const answer = evaluateControlPlane(present({ ...whole, listening: false }), unknown('refused'), 'cp')
    expect(answer).toMatchObject({ state: { api: 'down' } })
  })

  test("everything is unknown if the host's state is unknown", () => {
    expect(evaluateControlPlane(unknown('silent'), answering, 'cp').is).toBe('unknown')
  })
})

describe('a reset is allowed only for an init of ours that never finished', () => {
  test.each([
    ['keys without data', { ...whole, etcdMember: false }, false],
    ["started on the user's own CA", { ...whole, begun: true, foundKeys: true, finalized: false }, false],
    ['started by us and never finished', { ...whole, begun: true, finalized: false }, true],
    ['a stale marker on a finished control plane', { ...whole, begun: true }, false],
    ['a kubelet.conf that was created again by hand', { ...whole, finalized: false }, false],
    ['a healthy control plane', whole, false],
  ])('%s', (_, evidence, may) => {
    expect(isSafeToReset(evidence)).toBe(may)
  })
})

const never = { change: () => false }
const cluster = {
  lab: 'lab',
  podSubnet: '10.244.0.0/16',
  kubernetesVersion: '1.36.3',
  certSANs: ['cp'],
  ignorePreflightErrors: [],
}
const own = new Late('addresses of cp', () => ['10.0.0.10'])
const wish = { ...cluster, host: 'cp', address: new Late('address of cp', () => '10.0.0.10'), own, takeOver: false }

describe('the difference', () => {
  const resource = kubeadmInit(wish)
  const state: ControlPlane = { ...whole, api: 'ready', lacking: [] }

  test('a ready control plane has no difference', () => {
    expect(resource.diff(present(state), never)).toEqual([])
  })

  test.each([
    ['init', { ...state, begun: true }],
    ['init', { ...state, finalized: false }],
    ['API', { ...state, api: 'not ready' as const }],
    ['CoreDNS', { ...state, lacking: ['CoreDNS'] }],
  ])('%s', (attribute, is) => {
    expect(resource.diff(present(is), never)).toMatchObject([{ attribute }])
  })

  test("another cluster's host is refused, unless it is taken over", () => {
    const foreign = present({ ...state, cluster: 'kubernetes' })
    expect(resource.refuse?.(foreign, never)).toMatchObject({ code: 'foreign-cluster' })
    expect(resource.refuse?.(present({ ...state, api: 'down' }), never)).toBeUndefined()
    expect(kubeadmInit({ ...wish, takeOver: true }).refuse?.(foreign, never)).toBeUndefined()
    expect(resource.diff(foreign, never)).toMatchObject([
      { attribute: 'cluster', before: 'kubernetes', after: 'lab', loses: [{ consent: 'take-over' }] },
    ])
  })

  test('keys without data are refused, also without the survey', () => {
    expect(resource.refuse?.(present({ ...state, etcdMember: false, api: 'down' }), never)?.code).toBe('etcd-data-lost')
  })
})

describe('applying', () => {
  /** A host that answers scripts in the given order, and fails on any other. */
  function strictHost(expected: readonly { what: string; gives: string | Error }[]) {
    const left = [...expected]
    const host: Partial<HostWriter> = {
      host: 'cp',
      waiting: () => undefined,
      run: async (_: string, { what }: RunOptions) => {
        const next = left.shift()
        if (next?.what !== what) throw new TypeError(`unexpected: ${what}, not ${next?.what}`)
        if (next.gives instanceof Error) throw next.gives
        return next.gives
      },
    }
    return { host: host as HostWriter, left }
  }
  const failed = new AndamioError({ code: 'command-failed', message: 'kubeadm init failed on cp' })
  const resource = kubeadmInit(wish)

  test('--take-over declares the loss of a cluster that does not start, and copies it before the reset', async () => {
    const secondInit = new Error('reached the second init')
    const { host } = strictHost([
      { what: 'start the kubelet', gives: failed },
      { what: "copy etcd's data and the keys", gives: '' },
      { what: 'kubeadm reset', gives: '' },
      { what: 'kubeadm init', gives: secondInit },
    ])
    const taking = kubeadmInit({ ...wish, takeOver: true })
    const is = present({ ...whole, api: 'down' as const, lacking: [] })
    expect(taking.diff(present({ ...whole, api: 'ready', lacking: [] }), never)).toEqual([])
    expect(taking.diff(is, never)).toMatchObject([{ loses: [{ consent: 'take-over', risk: 'fallback' }] }])
    const declared: unknown[] = []
    const on = async () => ({ consent: async (losses: unknown[]) => declared.push(...losses) }) as never
    await expect(taking.apply({ ...host, on }, is)).rejects.toBe(secondInit)
    expect(declared).toEqual([{ host: 'cp', what: 'its cluster', detail: expect.any(String), consent: 'take-over' }])
  })

  test('without --take-over, a repair that fails resets nothing', async () => {
    const { host } = strictHost([{ what: 'kubeadm init', gives: failed }])
    const is = present({ ...whole, finalized: false, api: 'down' as const, lacking: [] })
    await expect(resource.apply(host, is)).rejects.toMatchObject({
      failure: { code: 'control-plane-down' },
    })
  })

  test('the init of a killed run that has succeeded since the probe is kept', async () => {
    const { host } = strictHost([
      { what: 'check the progress of kubeadm init', gives: 'adminConf\nfinalized\netcdMember\ncluster lab' },
      { what: 'kubeadm init', gives: failed },
    ])
    const is = present({ ...whole, begun: true, finalized: false, api: 'down' as const, lacking: [] })
    await expect(resource.apply(host, is)).rejects.toBe(failed)
  })

  test('a run without its lease does not reset the control plane', async () => {
    const refused = new AndamioError({ code: 'lease-failed', message: 'the disk is full' })
    const { host } = strictHost([{ what: 'kubeadm init', gives: refused }])
    const is = present({ ...whole, finalized: false, api: 'down' as const, lacking: [] })
    await expect(resource.apply(host, is)).rejects.toBe(refused)
  })

  test('a first init that fails is not reset in the same run', async () => {
    const { host, left } = strictHost([{ what: 'kubeadm init', gives: failed }])
    await expect(resource.apply(host, absent)).rejects.toThrow('kubeadm init failed')
    expect(left).toEqual([])
  })

  test('resets an init of ours that never succeeded, and starts again', async () => {
    const { host, left } = strictHost([
      { what: 'check the progress of kubeadm init', gives: 'adminConf\nbegun\netcdMember\ncluster lab' },
      { what: 'kubeadm reset', gives: '' },
      { what: 'kubeadm init', gives: new Error('the second init is under way') },
    ])
    const is = present({ ...whole, begun: true, finalized: false, api: 'down' as const, lacking: [] })
    expect(resource.diff(is, never)).toContainEqual(expect.objectContaining({ after: 'reset' }))
    await expect(resource.apply(host, is)).rejects.toThrow('the second init is under way')
    expect(left).toEqual([])
  })
})

const certs = '[certs] Generating "ca" certificate and key'
/** Output of kubeadm; only one of the lines is a step. */
const printed = [
  'W1121 19:30:27.000000     812 version.go:109] could not fetch a version',
  certs,
  '\t[WARNING Swap]: on',
  '',
]

/** A host whose runs of `kubeadm init` end with these errors in turn; '' means success. */
function hostWithInits(...ends: string[]): { readonly host: HostWriter; readonly waits: string[] } {
  const waits: string[] = []
  const host: Partial<HostWriter> = {
    waiting: (what, _, detail) => waits.push(detail ? `${what}: ${detail}` : what),
    run: async (script: string, { what, onStderrLine }: RunOptions) => {
      expect([what, script]).toEqual(['kubeadm init', expect.stringContaining('clusterName: lab')])
      const end = ends.shift()
      for (const line of end === undefined ? [] : printed) onStderrLine?.(line)
      if (end === undefined) throw new TypeError('one run too many')
      if (end !== '') throw new AndamioError({ code: 'command-failed', message: 'failed', stderr: end.split('\n') })
      return ''
    },
  }
  return { host: host as HostWriter, waits }
}

const settings = {
  lab: 'lab',
  host: 'cp',
  address: '10.0.0.10',
  podSubnet: '10.244.0.0/16',
  kubernetesVersion: '1.36.3',
}
const run = (host: HostWriter): Promise<void> => runInit(host, nodePaths(), settings)
const refused = `error: error execution phase addon/coredns: couldn't retrieve DNS addon deployments: Get
"https://10.0.0.10:6443/apis/apps/v1/namespaces/kube-system/deployments": dial tcp 10.0.0.10:6443: connect: connection refused
To see the stack trace of this error execute with --v=5 or higher`

test('runs init again if the API disappears, and reports it', async () => {
  const { host, waits } = hostWithInits(refused, '')
  await run(host)
  const again = 'kubeadm init: retrying, because the API server did not answer'
  expect(waits).toEqual(['kubeadm init', `kubeadm init: ${certs}`, again, `${again}; ${certs}`])
})

test('gives up after three repetitions', async () => {
  await run(hostWithInits(refused, refused, refused, '').host)
  const { host } = hostWithInits(refused, refused, refused, refused, '')
  await expect(run(host)).rejects.toMatchObject({ failure: { code: 'command-failed' } })
})

test('reports any other failure at once', async () => {
  const other = 'error: [ERROR Port-10250]: Port 10250 is in use'
  await expect(run(hostWithInits(other).host)).rejects.toMatchObject({ failure: { stderr: [other] } })
})
