import { execFileSync, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { needs } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import type { Pod } from '../api/objects.ts'
import { describeClosedPort } from './judge/ports.ts'
import { listenersScript, parseListeners } from './service-ports.ts'

async function listen(host: string, ipv6Only = false) {
  const seen = { port: 0, connections: 0 }
  const server = createServer(() => seen.connections++).listen({ port: 0, host, ipv6Only })
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  seen.port = (server.address() as { port: number }).port
  return seen
}

test.runIf(needs('linux'))("a pod's ports are read from the kernel, without a connection", async () => {
  const [open, local] = [await listen('0.0.0.0'), await listen('127.0.0.1')]
  // As the kubelet names cgroups with the drivers systemd and cgroupfs. The process 5 has ended.
  const proc = writeFolder({
    '5/cgroup': '0::/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-poda_1.slice/cri-containerd-0.scope',
    [`${process.pid}/cgroup`]:
      '0::/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-poda_1.slice/cri-containerd-1.scope',
    '8/cgroup': '0::/kubepods/burstable/podb-2/2',
    '8/net/tcp': '  sl  local_address rem_address   st\n',
  })
  for (const name of ['net', 'stat']) symlinkSync(`/proc/${process.pid}/${name}`, `${proc}/${process.pid}/${name}`)
  const found = parseListeners(String(execFileSync('sh', ['-ec', listenersScript(['a-1', 'b-2', 'c-3'], proc)])))
  expect([...found.keys()].sort()).toEqual(['a-1', 'b-2'])
  expect(found.get('a-1')?.open).toContain(open.port)
  expect(found.get('a-1')?.open).not.toContain(local.port)
  expect(found.get('a-1')?.local).toContain(local.port)
  expect(found.get('a-1')?.cpuSeconds).toBeGreaterThan(0)
  expect(found.get('b-2')).toMatchObject({ open: [], local: [] })
  expect(open.connections + local.connections).toBe(0)
})

test.runIf(needs('linux', 'root', 'ss'))(
  'a socket that refuses IPv4 is not open, and a UDP port is listed apart',
  async () => {
    const [both, only] = [await listen('::'), await listen('::', true)]
    const udp = createSocket('udp4').bind(0)
    onTestFinished(() => void udp.close())
    await once(udp, 'listening')
    const proc = writeFolder({ '7/cgroup': '0::/kubepods/burstable/poda-1/2' })
    for (const name of ['net', 'ns']) symlinkSync(`/proc/${process.pid}/${name}`, join(proc, '7', name))
    const found = parseListeners(String(execFileSync('sh', ['-ec', listenersScript(['a-1'], proc)]))).get('a-1')
    expect([both, only].map(({ port }) => found?.open.includes(port))).toEqual([true, false])
    expect(found?.ipv6Only).toContain(only.port)
    expect(found?.udp).toContain(udp.address().port)
  },
)

test.runIf(needs('linux')).each([
  ['exec tail -f /dev/null', 'tail'],
  ['exec sleep infinity', 'sleep'],
  ['sleep 3600; :', 'sleep'],
  ['sleep 300; :', undefined],
  ['(sleep 300; :) & tail -f /dev/null; :', undefined],
  ['timeout --foreground 300 tail -f /dev/null; :', undefined],
])('the placeholder of `%s`', async (command, placeholder) => {
  const { pid = 0 } = spawn('sh', ['-c', command], { stdio: 'ignore', detached: true })
  onTestFinished(() => void process.kill(-pid, 'SIGKILL'))
  const listTree = (root: string): readonly string[] => [
    root,
    ...(readFileSync(`/proc/${root}/task/${root}/children`, 'utf8').match(/\d+/g) ?? []).flatMap(listTree),
  ]
  const listNames = () => listTree(String(pid)).map(id => readFileSync(`/proc/${id}/comm`, 'utf8').trim())
  await expect.poll(listNames).toEqual(expect.arrayContaining([...(command.match(/tail|sleep/g) ?? [])]))
  const pids = listTree(String(pid))
  const proc = writeFolder(
    Object.fromEntries(
      pids.flatMap(id => [
        [`${id}/cgroup`, '0::/kubepods/poda-1/2'],
        [`${id}/net/tcp`, ''],
      ]),
    ),
  )
  for (const id of pids)
    for (const name of ['stat', 'cmdline']) symlinkSync(`/proc/${id}/${name}`, join(proc, id, name))
  const found = parseListeners(String(execFileSync('sh', ['-ec', listenersScript(['a-1'], proc)])))
  expect(found.get('a-1')?.placeholder).toBe(placeholder)
})

test('IPv6 sockets count, and those on ::1 are local', () => {
  const line = (address: string, port: string) =>
    `7/net/tcp6:   0: ${address}:${port} ${'0'.repeat(32)}:0000 0A 00000000:00000000`
  const lines = [line('0'.repeat(32), '0050'), line(`${'0'.repeat(24)}01000000`, '0051')]
  expect(parseListeners(['7/cgroup:poda', ...lines].join('\n')).get('a')).toMatchObject({ open: [80], local: [81] })
})

const pods = ['a', 'b'].map(
  uid =>
    ({ metadata: { uid }, spec: { containers: [{ ports: [{ name: 'rpc', containerPort: 9 }] }] } }) as unknown as Pod,
)

test.each([
  [9, { open: [9], local: [] }, undefined],
  ['rpc', { open: [9], local: [] }, undefined],
  [9, undefined, undefined],
  [9, { open: [], local: [] }, 'on which nothing listens in 1 of its 2 pods'],
  [9, { open: [8], local: [] }, 'on which nothing listens in 1 of its 2 pods; the program listens on 8'],
  [9, { open: [], local: [9] }, 'which is bound to localhost in 1 of its 2 pods; it has to be bound to 0.0.0.0'],
  ['web', { open: [9], local: [] }, 'but no port of its pods has that name'],
])('targetPort %s of a pod with %j', (targetPort, listeners, problem) => {
  expect(describeClosedPort({ port: 1, targetPort }, pods, new Map(listeners && [['a', listeners]]))).toBe(
    problem && `forwards port 1 to targetPort ${targetPort}, ${problem}`,
  )
})
