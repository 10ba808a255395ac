import { execFile } from 'node:child_process'
import { type AddressInfo, connect, createServer, type ListenOptions, Server } from 'node:net'
import { networkInterfaces } from 'node:os'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { sshEndpoint } from '../../../engine/connection/testing/endpoint.ts'
import { listen, serve } from '../../../engine/connection/testing/http.ts'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { inventoryView } from '../../../engine/play/roles/role.ts'
import { loopback, Ports } from '../../../engine/play/run/ports.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import type { Found, Provider } from '../../../engine/provider/provider.ts'
import { present, unknown } from '../../../engine/resource/resource.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { hasIngress, type Listening, listenForBrowsers } from '../../daemons/background-forward.ts'
import { findLocalPort, findWebAccess } from '../../daemons/open-forwards.ts'
import { clientPortOf } from '../../inventory/client-ports.ts'
import { providerFor } from '../../inventory/providers.ts'
import { forward, needAnyHost, relayExceptKubectl } from './forward.ts'
import { LabWatch } from './lab-watch.ts'

vi.mock('../../inventory/providers.ts')
vi.mock('../../daemons/background-forward.ts', async original => ({ ...(await original()), hasIngress: vi.fn() }))

const runningAt = (address: string): Found => ({ is: 'running', address, endpoint: sshEndpoint({ address }) })
const stopped: Found = { is: 'stopped' }

/**
 * A lab whose Service shop/web is a server on this machine, and whose worker is off. `hosts` is what its provider
 * answers. `start` returns the first notice of `forward`.
 */
async function openLab(stateFolder = '/nonexistent') {
  const port = await listen(createServer(socket => socket.end('hello')))
  const spec = { clusterIP: loopback, ports: [{ port, nodePort: port, protocol: 'TCP' }] }
  const services = [{ metadata: { namespace: 'shop', name: 'web' }, spec }]
  const lab = {
    ...labOf(['cp', 'worker1'], { 'control-plane': ['cp'], workers: ['worker1'] }),
    provider: 'local' as const,
  }
  const hosts = { cp: runningAt(loopback), worker1: stopped }
  const [emit, list, interrupt] = [vi.fn(), vi.fn(async () => services), new AbortController()]
  const run = partialRun({
    lab,
    emit,
    stateFolder,
    signal: interrupt.signal,
    view: (host: string) => inventoryView(lab, host),
    hosts: {
      async find() {
        run.hosts.found = new Map(Object.entries(hosts))
      },
      session: host => Promise.reject(new Error(`${host} has no sshd`)),
      api: async () => (hosts.cp.is === 'running' ? present({ reader: { list } }) : unknown('cp is stopped')),
      closeApi: vi.fn(),
      disconnect: vi.fn(),
    },
    warnOnce: vi.fn(),
  })
  Object.assign(run, { ports: Object.assign(new Ports(run.hosts), { isDirect: async () => true }) })
  onTestFinished(() => {
    interrupt.abort()
    run.ports.close()
  })
  async function start(...args: string[]): Promise<unknown> {
    await run.hosts.find()
    await needAnyHost().perform(run)
    const ports = args.filter(arg => arg !== '--skip-taken')
    const step = forward(ports, { skipTaken: ports.length < args.length, pollSeconds: 0.01 })
    return Promise.race([new Promise(resolve => emit.mockImplementationOnce(resolve)), step.perform(run)])
  }
  const listening = (): Listening => emit.mock.calls.findLast(([{ data }]) => data)?.[0].data
  async function awaitPoll(): Promise<void> {
    const find = vi.spyOn(run.hosts, 'find').mockClear()
    await expect.poll(() => find.mock.calls.length).toBeGreaterThan(1)
  }
  return { port, start, run, services, hosts, list, emit, listening, awaitPoll }
}

test.each(['', 'cp:', 'shop/web:'])('forwards LOCAL:%sPORT while a worker is off', async target => {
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
      next: expect.stringMatching(`andamio forward \\d+:${port}$`),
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
  const [{ port, start, services, emit, listening }, nodePort] = [await openLab(), await findFreePort()]
  await start('--skip-taken')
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

test('a lab whose hosts are all off is refused', async () => {
  const { start, hosts } = await openLab()
  hosts.cp = stopped
  await expect(start()).rejects.toMatchObject({ exit: 69, message: 'cp, worker1 are stopped' })
})

test('starts without the API, and forwards a Service once it answers', async () => {
  const [{ port, start, run, list, emit, listening }, localPort] = [await openLab(), await findFreePort()]
  list.mockRejectedValue(new Error('connection refused'))
  expect(await start(`${localPort}:shop/web:${port}`, 'shop/wbe:80')).toMatchObject({
    data: { forwards: [], awaitsApi: true },
  })
  expect(emit.mock.lastCall?.[0].text).toContain('API does not answer')
  list.mockReset()
  await expect.poll(listening).toEqual({ forwards: [expect.objectContaining({ localPort })], taken: [] })
  expect(await text(connect(localPort, loopback))).toBe('hello')
  expect(run.warnOnce).toHaveBeenCalledWith(expect.stringContaining('no host or Service shop/wbe'))
})

test.runIf(needs('linux')).each(['is gone', 'hangs'])(
  'a NodePort moves to a node that runs while the API %s, and stays there',
  async api => {
    const [{ port, start, hosts, list, listening, awaitPoll }, localPort] = [await openLab(), await findFreePort()]
    await listen(
      createServer(socket => socket.end('worker1')),
      port,
      '127.0.0.2',
    )
    await start(`${localPort}:${port}`)
    if (api === 'hangs') list.mockReturnValue(new Promise(() => undefined))
    await awaitPoll()
    Object.assign(hosts, { cp: stopped, worker1: runningAt('127.0.0.2') })
    await expect.poll(listening).toMatchObject({ forwards: [{ target: 'worker1', description: 'shop/web' }] })
    hosts.cp = runningAt(loopback)
    await awaitPoll()
    expect(await text(connect(localPort, loopback))).toBe('worker1')
  },
)

test('the port of a stopped host is held, and works once the host runs', async () => {
  const [{ port, start, hosts, emit, awaitPoll }, localPort] = [await openLab(), await findFreePort()]
  await start(`${localPort}:worker1:${port}`)
  expect(emit.mock.lastCall?.[0].text).toMatch(/^worker1 is not running.*Start it/)
  expect(await text(connect(localPort, loopback))).toBe('')
  expect(emit.mock.lastCall?.[0].text).toMatch(/^No connection .* worker1 is not running$/)
  Object.assign(hosts, { cp: stopped, worker1: runningAt(loopback) })
  await awaitPoll()
  expect(await text(connect(localPort, loopback))).toBe('hello')
})

test('a provider that cannot tell changes nothing, and a host at a new address gets a new session', async () => {
  const [{ port, start, run, hosts, awaitPoll }, localPort] = [await openLab(), await findFreePort()]
  await start(`${localPort}:${port}`)
  hosts.cp = { is: 'unknown', why: 'the credentials have expired' }
  await awaitPoll()
  expect(await text(connect(localPort, loopback))).toBe('hello')
  expect(run.hosts.disconnect).not.toHaveBeenCalled()
  hosts.cp = runningAt('127.0.0.2')
  await awaitPoll()
  expect(run.hosts.disconnect).toHaveBeenCalledOnce()
})

test('a provider that is slow to ask is asked only after a failure, and not again at once', async () => {
  const run = partialRun({
    lab: { ...labOf(['cp']), provider: 'vagrant' },
    hosts: { found: new Map([['cp', runningAt(loopback)]]) },
  })
  const find: Provider['find'] = vi.fn(async () => new Map([['cp', stopped]]))
  vi.mocked(providerFor).mockResolvedValue({ find } as Provider)
  const watch = new LabWatch(run)
  await watch.refreshHosts()
  expect(find).not.toHaveBeenCalled()
  watch.suspectHosts()
  await watch.refreshHosts()
  await watch.refreshHosts()
  expect(find).toHaveBeenCalledOnce()
  expect(watch.missingHosts).toEqual(['cp'])
})

const hasIpv6 = Object.values(networkInterfaces()).some(all => all?.some(({ address }) => address === '::1'))

test('the ports and the proxy listen on the loopback addresses, and on no other', async () => {
  const [{ start, services, listening }, nodePort] = [await openLab(), await findFreePort()]
  for (const { spec } of services) spec.ports = [{ port: 80, nodePort, protocol: 'TCP' }]
  vi.mocked(hasIngress).mockReturnValueOnce(true)
  const { mock } = vi.spyOn(Server.prototype, 'listen')
  await start()
  const bound = mock.contexts.flatMap(server => ((server as Server).address() as AddressInfo | null) ?? [])
  const addresses = hasIpv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1']
  expect(bound).toMatchObject(
    [nodePort, listening().web?.port].flatMap(port => addresses.map(address => ({ address, port }))),
  )
})

test('other commands learn the ports that a forward in a terminal has opened', async () => {
  const [{ port, start, run, listening }, localPort] = [await openLab(writeFolder()), await findFreePort()]
  vi.mocked(hasIngress).mockReturnValue(true)
  await start('--skip-taken')
  expect(await findWebAccess(run)).toEqual({ domain: 'lab.test', port: listening().web?.port })
  await start(`${localPort}:${port}`)
  expect(await findLocalPort(run, port, forward => forward.port === port)).toBe(localPort)
})

/** The codes are those of bind(2) and socket(2). */
function failOnIpv6(port: number, code: string): void {
  const { listen } = Server.prototype
  vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, ...args) {
    const options: ListenOptions = args[0]
    if (options.host !== '::1' || options.port !== port) return listen.apply(this, args)
    process.nextTick(() => this.emit('error', Object.assign(new Error(code), { code, address: '::1' })))
    return this
  })
}

test('a port that another program has on ::1 counts as taken', async () => {
  const [{ port, start }, taken] = [await openLab(), await findFreePort()]
  if (hasIpv6) await listen(createServer(), taken, '::1')
  else failOnIpv6(taken, 'EADDRINUSE')
  await expect(start(`${taken}:${port}`)).rejects.toMatchObject({ failure: { place: `[::1]:${taken}` } })
  const web = await listenForBrowsers(() => createServer(), taken)
  for (const server of web.servers) server.close()
  expect(web.port).toBeGreaterThan(taken)
  expect(await listen(createServer(), taken)).toBe(taken)
})

test.each(['EADDRNOTAVAIL', 'EAFNOSUPPORT'])('works on a machine without IPv6: %s', async code => {
  const [{ port, start }, localPort] = [await openLab(), await findFreePort()]
  failOnIpv6(localPort, code)
  await start(`${localPort}:${port}`)
  expect(await text(connect(localPort, loopback))).toBe('hello')
})

test('opens a LoadBalancer at its own port, and gives the next number to a later one with that port', async () => {
  const [{ port, start, run, services, listening }, own] = [await openLab(), await findFreePort()]
  const balancer = (name: string, creationTimestamp: string, ports: readonly (readonly number[])[]) => ({
    metadata: { namespace: 'shop', name, creationTimestamp },
    spec: {
      type: 'LoadBalancer',
      clusterIP: loopback,
      ports: ports.map(([port = 0, nodePort = 0]) => ({ port, nodePort, protocol: 'TCP' })),
    },
  })
  const second = [
    [own, await findFreePort()],
    [80, await findFreePort()],
  ]
  services.splice(0, 1, balancer('a', '2026-02-02', second), balancer('web', '2026-01-01', [[own, port]]))
  // The NodePort is the test's server, whose local port is taken.
  await start('--skip-taken')
  expect(await text(connect(own, loopback))).toBe('hello')
  const all = services as unknown as readonly Service[]
  const printed = all.flatMap(one => (one.spec.ports ?? []).map(each => clientPortOf(run, all, one, each, false)))
  expect(printed).toEqual([own + 1, 8080, own])
  const { forwards, taken } = listening()
  expect([...forwards, ...taken].map(({ localPort }) => localPort)).toEqual(expect.arrayContaining(printed))
})

test.runIf(needs('kubectl'))(
  'a kubectl without a kubeconfig learns that, while other clients reach the app',
  async () => {
    const app = new URL(await serve((_, response) => response.end('shop')))
    const join = relayExceptKubectl('use env')
    const port = await listen(createServer(client => join(client, connect(Number(app.port), loopback))))
    const url = `http://${loopback}:${port}`
    expect(await (await fetch(`${url}/api`)).text()).toBe('shop')
    const flags = [`--server=${url}`, '--kubeconfig=/dev/null', `--cache-dir=${writeFolder()}`]
    await expect(promisify(execFile)('kubectl', [...flags, 'get', 'pods'])).rejects.toThrow(/no kubeconfig.*use env/)
  },
)
