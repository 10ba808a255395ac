import { execFileSync } from 'node:child_process'
import { describe, expect, it, test } from 'vitest'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import { createCaCertificate } from '../../engine/pki/x509.ts'
import { Late } from '../../engine/resource/late.ts'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import type { Secret } from '../../engine/shell/secret.ts'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { ApiRefusal } from '../api/errors.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { nodePaths } from './config.ts'
import {
  caHash,
  evaluateWorker,
  fingerprint,
  type JoinState,
  joinStateScript,
  kubeadmJoin,
  parseJoinState,
  type Worker,
  withDelayDiagnosis,
  withJoinToken,
} from './join.ts'

suiteNeeds('linux', 'openssl')

const authority = await createCaCertificate('kubernetes', 1)
const ca = fingerprint(authority.certificate)
const machineId = '0123456789abcdef0123456789abcdef'

const blank: JoinState = {
  machineId,
  kubeletConf: false,
  leftovers: false,
  controlPlane: false,
  ca: null,
  kubelet: 'inactive',
}
const joined: JoinState = {
  machineId,
  kubeletConf: true,
  leftovers: true,
  controlPlane: false,
  ca,
  kubelet: 'active',
}
const node = { uid: '1', machineId, ready: true, why: '', cordoned: false, address: '10.0.0.99' }
const member: Worker = { ...joined, clusterCa: ca, node }

const wish = {
  lab: 'lab',
  host: 'worker1',
  address: new Late('address of worker1', () => '10.0.0.11'),
  own: new Late('addresses of worker1', () => ['192.0.2.7', '10.0.0.11']),
  apiServer: new Late('address of cp', () => '10.0.0.10:6443'),
}
const never = { change: () => false }
const changes = (worker: Worker, takeOver = false) =>
  kubeadmJoin({ ...wish, takeOver })
    .diff(present(worker), never)
    .map(({ attribute, before }) => `${attribute}: ${before}`)
const refusal = (worker: Worker, takeOver = false) =>
  kubeadmJoin({ ...wish, takeOver }).refuse?.(present(worker), never)?.code

test("the hash of the CA is the same as OpenSSL's hash of its public key", () => {
  const der = execFileSync('openssl', ['x509', '-pubkey', '-noout'], { input: authority.certificate })
  const spki = execFileSync('openssl', ['pkey', '-pubin', '-outform', 'der'], { input: der })
  const sum = execFileSync('sha256sum', { input: spki, encoding: 'utf8' }).split(' ')[0]
  expect(caHash(authority.certificate)).toBe(`sha256:${sum}`)
})

const losses = [{ host: 'cluster', what: 'Pod default/bare', consent: 'yes' }] as const
const busy = { ...member, node: { ...node, losses } }

test.each<[string, Worker, readonly string[]]>([
  ['a change of role', { ...busy, controlPlane: true }, ['yes']],
  ['a lost kubelet.conf', { ...busy, kubeletConf: false }, ['yes']],
  ['another cluster', { ...busy, ca: 'another' }, ['take-over']],
  ['a stopped kubelet', { ...busy, kubelet: 'inactive' }, []],
  ['a new machine', { ...busy, machineId: 'new' }, []],
])('the diff declares what is lost after %s', (_, worker, consents) => {
  const diff = kubeadmJoin({ ...wish, takeOver: true }).diff(present(worker), never)
  expect(diff.flatMap(({ loses = [] }) => loses.map(({ consent }) => consent))).toEqual(consents)
})

const root = useEmptyFolder()

describe.each(['dash', 'bash'])('the evidence on disk, read by %s', shell => {
  const look = (files: (paths: ReturnType<typeof nodePaths>) => Record<string, string>): JoinState => {
    const paths = nodePaths(root)
    const all = { [paths.machineId]: `${machineId}\n`, ...files(paths) }
    for (const [path, content] of Object.entries(all)) write(path, content)
    return parseJoinState(execFileSync(shell, ['-c', joinStateScript(paths)], { encoding: 'utf8' }))
  }

  test('an empty host has only a machine-id', () => {
    expect(look(() => ({}))).toMatchObject({
      machineId,
      kubeletConf: false,
      leftovers: false,
      controlPlane: false,
      ca: null,
    })
  })

  test('a joined host has the CA of its cluster', () => {
    const seen = look(({ kubeletConf, ca: file }) => ({ [kubeletConf]: 'x', [file]: authority.certificate }))
    expect(seen).toMatchObject({ kubeletConf: true, leftovers: true, ca })
  })

  test('reads the CA from kubelet.conf if ca.crt is missing', () => {
    const data = Buffer.from(authority.certificate).toString('base64')
    const seen = look(({ kubeletConf }) => ({
      [kubeletConf]: `clusters:\n- cluster:\n    certificate-authority-data: ${data}\n`,
    }))
    expect(seen).toMatchObject({ ca, leftovers: false })
  })

  test('an interrupted join has leftovers', () => {
    expect(look(({ bootstrapConf }) => ({ [bootstrapConf]: 'x' }))).toMatchObject({
      kubeletConf: false,
      leftovers: true,
    })
  })
})

describe('judging the state', () => {
  test('if the cluster does not answer, the node is unknown and not absent', () => {
    expect(evaluateWorker(present(joined), unknown('refused')).is).toBe('unknown')
  })

  test('an empty host is absent, also if there is no cluster', () => {
    expect(evaluateWorker(present(blank), present({ ca, node: null })).is).toBe('absent')
    expect(evaluateWorker(present(blank), absent).is).toBe('absent')
  })
})

describe('the difference', () => {
  test.each<[string, Worker, readonly string[]]>([
    ['a ready node with this machine-id is in', member, []],
    [
      'its kubelet is down',
      { ...member, kubelet: 'failed', node: { ...node, ready: false } },
      ['kubelet: failed', 'node: not ready'],
    ],
    ['it was drained', { ...member, node: { ...node, cordoned: true } }, ['scheduling: cordoned']],
    ['the API has no such node', { ...member, node: null }, ['node: joined by half']],
    ['it was a control plane until now', { ...member, controlPlane: true }, ['control plane: true']],
    ['a join was interrupted', { ...member, kubeletConf: false, node: null }, ['node: joined by half']],
    [
      'the host was reset by hand',
      { ...member, kubeletConf: false, leftovers: false, controlPlane: false, ca: null },
      ['node: without its kubelet'],
    ],
    [
      'the host was created again',
      { ...member, ...blank, node: { ...node, machineId: 'f', ready: false } },
      ['node: a machine that is gone'],
    ],
  ])('%s', (_, worker, expected) => {
    expect(changes(worker)).toEqual(expected)
  })

  test("refuses another cluster's node with advice, unless it is taken over", () => {
    const foreign: Worker = { ...member, ca: 'AB:CD' }
    expect(refusal(foreign)).toBe('foreign-cluster')
    expect(refusal({ ...foreign, clusterCa: null, node: null })).toBe('foreign-cluster')
    expect(refusal(foreign, true)).toBeUndefined()
    expect(changes(foreign)).toEqual(['cluster: another'])
  })

  test('refuses a host if another running machine has its name, whatever the flags', () => {
    const twin: Worker = { ...member, ...blank, node: { ...node, machineId: 'f' } }
    expect(refusal(twin)).toBe('duplicate-node')
    expect(refusal(twin, true)).toBe('duplicate-node')
    expect(changes(twin)).toEqual(['node: a machine that is gone'])
  })

  test('does not refuse a host that was created again, while its earlier node is still Ready', () => {
    expect(refusal({ ...member, ...blank, node: { ...node, machineId: 'f', address: '10.0.0.11' } })).toBeUndefined()
  })

  test.each([
    ['its node is still Ready', 'duplicate-node'],
    ['the API server does not answer', 'wait-timeout'],
  ])('deletes no node of another machine while %s', async (cause, code) => {
    const timeout = new AndamioError({ code: 'wait-timeout', message: 'Timed out', cause, next: '' }, exitCode.failed)
    const api = { until: () => Promise.reject(timeout) }
    const twin = present({ ...member, ...blank, node: { ...node, machineId: 'f', address: '10.0.0.11' } })
    const done = kubeadmJoin({ ...wish, takeOver: false }).apply({ on: async () => api } as never, twin)
    await expect(done).rejects.toMatchObject({ failure: { code } })
  })

  test('accepts a host if the machine with its name is gone, or if it has joined only partly', () => {
    expect(refusal({ ...member, ...blank, node: { ...node, machineId: 'f', ready: false } })).toBeUndefined()
    expect(refusal({ ...member, kubeletConf: false, node: null })).toBeUndefined()
  })
})

/** A promise that a test can resolve or reject. */
function work() {
  let end = (): void => undefined
  let fail = (_: Error): void => undefined
  const done = new Promise<string>((resolve, reject) => {
    end = () => resolve('joined')
    fail = reject
  })
  return { done, end: () => end(), fail: (error: Error) => fail(error) }
}

it('reports causes of delay when they change, and returns the result of the work', async () => {
  const { done, end } = work()
  const reported: unknown[] = []
  const seen = ['one', 'one', new Error('no answer'), 'two', undefined]
  const check = async () => {
    const next = seen.shift()
    if (seen.length === 0) end()
    if (next instanceof Error) throw next
    return next
  }
  const joined = await withDelayDiagnosis(done, {
    check,
    onChange: trouble => reported.push(trouble),
    everySeconds: 0.001,
  })
  expect(joined).toBe('joined')
  expect(reported.slice(0, 3)).toEqual(['one', undefined, 'two'])
})

it('adds the last cause of delay to a failure', async () => {
  const { done, fail } = work()
  const failure = { code: 'command-failed', message: 'kubeadm join failed', cause: 'it ended with status 1' }
  const joining = withDelayDiagnosis(done, {
    check: async () => 'kube-scheduler on cp is in CrashLoopBackOff',
    onChange: () => fail(new AndamioError(failure, exitCode.failed)),
    everySeconds: 0.001,
  })
  const cause = 'it ended with status 1; kube-scheduler on cp is in CrashLoopBackOff'
  await expect(joining).rejects.toMatchObject({ exit: 70, failure: { ...failure, cause } })
})

const refused = (status: number, reason: string) => new ApiRefusal('it', status, { reason })

/** An API that stores the names of tokens, and returns these errors after it has done what was requested. */
function apiWithErrors(fails: { readonly create?: Error; readonly delete?: Error }) {
  const tokens = new Set<string>()
  const api = {
    now: async () => new Date(0),
    create: async ({ metadata }: { metadata: { name: string } }) => {
      tokens.add(metadata.name)
      if (fails.create) throw fails.create
    },
    delete: async ({ name }: { name: string }) => {
      tokens.delete(name)
      if (fails.delete) throw fails.delete
    },
  }
  return { tokens, api: api as unknown as ClusterWriter }
}

test('a token exists only while it is used', async () => {
  const { tokens, api } = apiWithErrors({})
  const use = async (token: Secret) => expect([...tokens]).toEqual([`bootstrap-token-${token.reveal().split('.')[0]}`])
  await withJoinToken(api, 'worker1', use)
  expect([...tokens]).toEqual([])
})

test('revokes a token whose creation was answered by an error', async () => {
  const lost = refused(500, 'InternalError')
  const { tokens, api } = apiWithErrors({ create: lost })
  const use = () => Promise.reject(new Error('the token was used'))
  await expect(withJoinToken(api, 'worker1', use)).rejects.toBe(lost)
  expect([...tokens]).toEqual([])
})

test('reports why a node did not join, also if its token cannot be revoked', async () => {
  const why = new Error('its kubelet does not start')
  const { api } = apiWithErrors({ delete: refused(503, 'ServiceUnavailable') })
  await expect(withJoinToken(api, 'worker1', () => Promise.reject(why))).rejects.toBe(why)
})

test('a token that cannot be revoked after a join is an error', async () => {
  const why = refused(503, 'ServiceUnavailable')
  await expect(withJoinToken(apiWithErrors({ delete: why }).api, 'worker1', async () => undefined)).rejects.toBe(why)
})

describe('a join that fails', () => {
  const readyPod = (component: string) => ({
    metadata: { name: component, labels: { component } },
    spec: { nodeName: 'cp', containers: [{ name: component }] },
    status: {
      phase: 'Running',
      conditions: [{ type: 'Ready', status: 'True' }],
      containerStatuses: [{ name: component, ready: true, restartCount: 0, state: {} }],
    },
  })
  const failed = new AndamioError({ code: 'command-failed', message: 'kubeadm join failed on worker1' })

  /**
   * Applies the resource to a blank host on which the first `failures` joins fail; `lists` are the control plane's
   * answers.
   */
  async function applied(failures: number, lists: readonly (() => unknown)[]) {
    const ran: string[] = []
    const answers = [...lists]
    const pods = [readyPod('kube-controller-manager'), readyPod('kube-scheduler')]
    const status = { conditions: [{ type: 'Ready', status: 'True' }], nodeInfo: {} }
    const api = {
      ca: authority.certificate,
      now: async () => new Date(),
      create: async () => undefined,
      delete: async () => undefined,
      get: async () => ({ metadata: { name: 'worker1' }, spec: {}, status }),
      list: async () => answers.shift()?.() ?? pods,
      until: async (_what: string, _limit: number, ask: () => Promise<unknown>) => {
        while ((await ask().catch(() => false)) !== true);
      },
    }
    const on = {
      host: 'worker1',
      on: async () => api,
      waiting: () => undefined,
      run: async (_script: string, { what }: { what: string }) => {
        ran.push(what)
        if (what === 'kubeadm join' && ran.filter(one => one === what).length <= failures) throw failed
      },
    }
    const done = kubeadmJoin({ ...wish, takeOver: false }).apply(on as never, absent)
    return {
      ran,
      failure: await done.then(
        () => undefined,
        (error: unknown) => error,
      ),
    }
  }
  const unavailable = () => {
    throw new Error('the API server is down')
  }

  it('runs again if the control plane was not ready', async () => {
    const { ran, failure } = await applied(1, [unavailable, unavailable])
    expect([ran, failure]).toEqual([['kubeadm join', 'kubeadm reset', 'kubeadm join'], undefined])
  })

  it('does not run again if the control plane is healthy', async () => {
    expect(await applied(1, [])).toEqual({ ran: ['kubeadm join'], failure: failed })
  })

  it('gives up after three attempts', async () => {
    const { ran, failure } = await applied(9, [unavailable, () => undefined, unavailable, () => undefined])
    expect([ran.filter(what => what === 'kubeadm join').length, failure]).toEqual([3, failed])
  })
})
