import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { listen } from '../../../engine/connection/testing/http.ts'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { loopback } from '../../../engine/play/ports.ts'
import { inventoryView } from '../../../engine/play/role.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import { directPorts } from '../../../engine/play/testing/ports.ts'
import { present } from '../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { forward } from './forward.ts'

suiteNeeds('ssh-keygen')

/** A lab whose Service shop/web is a server on this machine. `start` returns the first notice of `forward`. */
async function openLab() {
  const port = await listen(createServer(socket => socket.end('hello')))
  const spec = { clusterIP: loopback, ports: [{ port, nodePort: port, protocol: 'TCP' }] }
  const services = [{ metadata: { namespace: 'shop', name: 'web' }, spec }]
  const lab = labOf(['cp'], { 'control-plane': ['cp'] })
  const ports = Object.assign(directPorts(new Map([['cp', loopback]])), { isDirect: async () => true })
  const interrupt = new AbortController()
  onTestFinished(() => {
    interrupt.abort()
    ports.close()
  })
  const run = {
    lab,
    stateFolder: '/nonexistent',
    found: new Map([['cp', { is: 'running' as const }]]),
    ports,
    signal: interrupt.signal,
    view: (host: string) => inventoryView(lab, host),
    api: async () => present({ reader: { list: async () => services } }),
  }
  const start = (...args: string[]) =>
    new Promise((emit, reject) =>
      forward(args)
        .perform(partialRun({ ...run, emit }))
        .catch(reject),
    )
  return { port, start, run, services }
}

test.each(['', 'cp:', 'shop/web:'])('forwards LOCAL:%sPORT', async target => {
  const [{ port, start }, localPort] = [await openLab(), await findFreePort()]
  expect(await start(`${localPort}:${target}${port}`)).toMatchObject({ data: { forwards: [{ localPort, port }] } })
  expect(await text(connect(localPort, loopback))).toBe('hello')
})

test('a local port in use gets its cause and a command with another one', async () => {
  const { port, start } = await openLab()
  await expect(start()).rejects.toMatchObject({
    failure: {
      code: 'local-port-unavailable',
      message: `Cannot forward the local port ${port} to cp:${port} (shop/web)`,
      cause: expect.stringContaining('in use'),
      next: expect.stringMatching(`forward.mjs \\d+:${port}$`),
    },
  })
})

test.each([
  ['web', 'is not a port'],
  ['70000', 'is not a port'],
  ['0:80', 'is not a port'],
  ['shop/wbe:80', 'no host or Service shop/wbe'],
  ['shop/web:80', 'has no port 80'],
])('refuses %s', async (arg, message) => {
  await expect((await openLab()).start(arg)).rejects.toMatchObject({
    exit: 64,
    message: expect.stringContaining(message),
  })
})

test('with --skip-taken it warns of a port in use, and follows Services as they come and go', async () => {
  const [{ port, run, services }, nodePort, emit] = [await openLab(), await findFreePort(), vi.fn()]
  const listening = () => emit.mock.calls.findLast(([{ data }]) => data)?.[0].data
  void forward([], { skipTaken: true, pollSeconds: 0.01 }).perform(partialRun({ ...run, emit }))
  await expect.poll(listening).toMatchObject({ forwards: [], taken: [{ localPort: port }] })
  expect(emit.mock.lastCall).toMatchObject([
    { level: 'warning', text: expect.stringContaining(`${port} (shop/web) is in use`) },
  ])
  const spec = { clusterIP: loopback, ports: [{ port, nodePort, protocol: 'TCP' }] }
  services.push({ metadata: { namespace: 'shop', name: 'new' }, spec })
  await expect.poll(listening).toMatchObject({ forwards: [{ localPort: nodePort }] })
  services.pop()
  await expect.poll(listening).toMatchObject({ forwards: [] })
  expect(await listen(createServer(), nodePort)).toBe(nodePort)
})
