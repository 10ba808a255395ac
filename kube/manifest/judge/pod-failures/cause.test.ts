import { expect, test } from 'vitest'
import type { Pod } from '../../../api/objects.ts'
import { at, crashed, podOf, running, warning } from '../../testing/pods.ts'
import { findCause } from './cause.ts'
import { type Evidence, findCrash, lastWords } from './evidence.ts'

const explain = (pod: Pod, more: Partial<Evidence> = {}) =>
  findCause({ pod, warnings: [], crash: findCrash(pod, 100), ...more })

const program = (head: string) => ({ path: '/start', head })
const elf = (machine: number): string => `\x7FELF${'\0'.repeat(14)}${String.fromCharCode(machine)}\0`
const [notFound, wrongFormat] = ['exec /start: no such file or directory\n', 'exec /start: exec format error\n']

// The logs are those of runc, dash, glibc's loader, Node.js, libpq, nginx and a course's file manager.
test.each<[string, Partial<Evidence>, RegExp, boolean]>([
  [
    'CRLF',
    { log: notFound, program: program('#!/bin/sh\r\nexec x') },
    /\/start, which has Windows line endings/,
    false,
  ],
  ['a BOM', { log: wrongFormat, program: program('\xEF\xBB\xBF#!/bin/sh\n') }, /byte order mark/, false],
  ['no bash', { log: notFound, program: program('#!/bin/bash\n') }, /interpreter .*: #!\/bin\/bash$/, false],
  ['an arm64 program', { log: wrongFormat, program: program(elf(183)) }, /another CPU \(arm64\)/, false],
  ['an arm64 image', { log: wrongFormat, program: program('#!/bin/sh\n') }, /image for another CPU/, false],
  ['glibc on Alpine', { log: notFound, program: program(elf(62)) }, /x86-64 whose dynamic loader/, false],
  ['a script in a volume', { log: notFound }, /CRLF\), or the image lacks its interpreter/, false],
  ['CRLF under sh', { log: 'start.sh: 2: \r: not found\n' }, /CRLF/, true],
  [
    'a library',
    { log: './server: error while loading shared libraries: libssl.so.1.1: cannot open' },
    /needs libssl/,
    false,
  ],
  ['a volume', { log: "Error: EACCES: permission denied, open '/data/a'" }, /write to its volume data at \/data/, true],
  ['a folder of the image', { log: "Error: EACCES: permission denied, open '/etc/a'" }, /crashes with status 1/, true],
  ['localhost', { log: 'Error: connect ECONNREFUSED 127.0.0.1:5432\n    at x (y)\n' }, /connects to localhost/, true],
  [
    'a server',
    { log: 'connection to server at "db" (10.96.0.9), port 5432 failed: Connection refused' },
    /cannot connect/,
    true,
  ],
  ['a broker', { log: '\nConnection Failed \n' }, /cannot connect/, true],
  ['a name', { log: 'nginx: [emerg] host not found in upstream "api"' }, /cannot resolve/, true],
])('a crash because of %s', (_, evidence, text, isCurable) => {
  const cause = explain(podOf('web', crashed()), evidence)
  expect(cause?.message).toMatch(text)
  expect(cause?.isCurable ?? false).toBe(isCurable)
})

test('the advice names the variable with localhost, unless a sidecar may be meant', () => {
  const log = 'Error: connect ECONNREFUSED ::1:5432'
  const pod = podOf('web', crashed())
  expect(explain(pod, { log })?.next).toContain('in DB_HOST')
  const containers = [...pod.spec.containers, { name: 'proxy' }]
  expect(explain({ ...pod, spec: { containers } }, { log })?.message).not.toContain('localhost')
})

// The messages are those of the kubelet and of runc.
test.each([
  [{ reason: 'OOMKilled', exitCode: 137 }, /more memory than its limit of 64Mi/],
  [{ reason: 'Completed', exitCode: 0 }, /ends with status 0/],
  [
    {
      reason: 'StartError',
      message: 'unable to start container process: exec: "serve": executable file not found in $PATH: unknown',
    },
    /cannot start serve: executable file not found in \$PATH$/,
  ],
])('a container that ends as %j', (ended, text) => expect(explain(podOf('web', crashed(ended)))?.message).toMatch(text))

test('a liveness probe explains only the run that it has ended', () => {
  const pod = podOf('web', crashed({ exitCode: 137 }))
  const explainAt = (time: number) => explain(pod, { warnings: [warning(pod, 'Liveness probe failed: timeout', time)] })
  expect([explainAt(91), explainAt(80)].map(cause => cause?.message.includes('probe'))).toEqual([true, false])
})

test.each([
  ['has been restarted with its node', crashed({ reason: 'Unknown', exitCode: 255 }, 99), false],
  ['has run for longer than before its crash', crashed({}, 85), false],
  ['has only just been restarted', crashed({}, 95), true],
  ['ran for 8 s, and now for 12 s', crashed({ startedAt: at(70), finishedAt: at(78) }, 88), true],
  ['ran for minutes before it ended', crashed({ startedAt: at(-200), finishedAt: at(95) }, 96), false],
])('a container that %s', (_, status, isCrashing) => {
  expect(findCrash(podOf('web', status), 100) !== undefined).toBe(isCrashing)
})

const waiting = (reason: string, message = '') => ({ ready: false, state: { waiting: { reason, message } } })
const creating = podOf('web', waiting('ContainerCreating'))

test('a memory limit of 256m is certain to fail', () => {
  const containers = [{ name: 'main', resources: { limits: { memory: '256m' } } }]
  expect(explain({ ...creating, spec: { containers } })).toMatchObject({
    message: expect.stringContaining('256m means 0.256 bytes'),
    next: expect.stringContaining('memory: 256Mi'),
    seconds: 0,
  })
})

test.each([
  ['MountVolume.SetUp failed for volume "a" : hostPath type check failed: /srv/a is not a directory', true],
  ['MountVolume.SetUp failed for volume "a" : secret "db" not found', true],
  ['MountVolume.SetUp failed for volume "a" : failed to sync secret cache: timed out waiting for the condition', false],
  ['MountVolume.SetUp failed for volume "kube-api-access" : configmap "kube-root-ca.crt" not found', false],
])('the warning %s', (message, isCause) => {
  const warnings = [warning(creating, message, 90)]
  expect(explain(creating, { warnings })?.attemptedAt !== undefined).toBe(isCause)
  expect(explain({ ...creating, status: { ...creating.status, podIP: '10.244.1.2' } }, { warnings })).toBeUndefined()
})

/** With the message that was recorded in a restore, before the image had been built again. */
function secondsForMissing(image: string): number | undefined {
  const message = `Back-off pulling image "${image}": ErrImagePull: rpc error: code = NotFound desc = failed to pull and unpack image "${image}": failed to resolve reference "${image}": ${image}: not found`
  return explain(podOf('web', waiting('ImagePullBackOff', message)))?.seconds
}

test("a build of ours outlasts the kubelet's longest back-off", () => {
  expect(secondsForMissing('registry.lab.internal/notes:a2d0975a640c50e3')).toBeGreaterThan(300)
})

test.each(['registry.lab.internal/notes:typo', `notes@sha256:${'a'.repeat(64)}`])('%s ends the wait early', image => {
  expect(secondsForMissing(image)).toBeLessThan(20)
})

test('the last words have the error, and no stack frame', () => {
  // As Node.js prints an unhandled error event.
  const log = `starting\nError: connect ECONNREFUSED 127.0.0.1:5432\n    at afterConnect (node:net:1)\n  errno: -111,\n  code: 'ECONNREFUSED',\n  address: '127.0.0.1',\n  port: 5432\n}\n\nNode.js v24.1.0\n`
  expect(lastWords('web', log)).toEqual([
    'log web: Error: connect ECONNREFUSED 127.0.0.1:5432',
    "log web: address: '127.0.0.1',",
    'log web: port: 5432',
  ])
})

test.each([
  ['connection refused', { open: [], local: [80] }, /port 80 is bound to localhost/],
  ['connection refused', { open: [3000], local: [] }, /asks port 80, and the program listens on 3000/],
  ['HTTP probe failed with statuscode: 404', { open: [80], local: [] }, /answers 404 for \/health/],
  ['HTTP probe failed with statuscode: 503', { open: [80], local: [] }, /is not ready: .*503/],
  ['connection refused', { open: [], local: [] }, /is not ready: .*refused/],
  ['HTTP probe failed with statuscode: 400', { open: [80], local: [] }, /answers 400 for \/health/],
  ['exec: "curl": executable file not found in $PATH', { open: [80], local: [] }, /: curl is not found/],
  ['/bin/sh: 1: curl: not found', { open: [80], local: [] }, /: curl is not found/],
  ['connection refused', { open: [], local: [], placeholder: 'tail' }, /it runs only tail/],
])('a readiness probe that ends with %s, for %j', (message, listeners, text) => {
  const pod = podOf('web', running(5, false), { readinessProbe: { httpGet: { port: 80, path: '/health' } } })
  const warnings = [warning(pod, `Readiness probe failed: ${message}`, 90)]
  expect(explain(pod, { warnings, listeners })?.message ?? '').toMatch(text)
})

test.each([
  ['dial tcp 127.0.0.1:5000: connect: connection refused', 20],
  ['dial tcp: lookup registry.example: no such host', 20],
  ['dial tcp 192.0.2.1:443: i/o timeout', 45],
  ['net/http: TLS handshake timeout', undefined],
])('a pull that ends with %s is certain after %s s', (error, seconds) => {
  const pod = podOf('web', waiting('ErrImagePull', `failed to do request: ${error}`))
  const warnings = [
    warning(pod, `Failed to pull image "web": ${error}`, 40),
    warning(pod, 'Error: ImagePullBackOff', 55),
  ]
  const cause = explain(pod, { warnings })
  expect([cause?.seconds, cause?.attemptedAt]).toEqual([seconds, seconds && 40])
})

test('a script of a ConfigMap needs a mode', () => {
  const pod = podOf('web', crashed({ reason: 'StartError', message: 'exec: "/data/start.sh": permission denied' }))
  const adviceFor = (source: object) =>
    explain({ ...pod, spec: { ...pod.spec, volumes: [{ name: 'data', ...source }] } })?.next
  expect([adviceFor({ configMap: {} }), adviceFor({ emptyDir: {} })]).toEqual([
    expect.stringContaining('`defaultMode: 0755` in its volume data'),
    expect.stringContaining('COPY'),
  ])
})

// As Python 3.13 prints it.
test("the last words have a long error, and none of a traceback's sources", () => {
  const error = `RuntimeError: ${'x'.repeat(250)}`
  const log = `started\nTraceback (most recent call last):\n  File "a.py", line 1, in f\n    raise RuntimeError(body)\n${error}\n`
  expect(lastWords('web', log)).toEqual(['log web: started', `log web: ${error}`])
})
