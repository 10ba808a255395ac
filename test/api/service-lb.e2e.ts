/**
 * The real proxy of `service-lb` serves LoadBalancers, with its own rights on a real API server. In the test's network
 * namespace all of 10.0.0.0/8 is local, so a server at a cluster IP stands for kube-proxy and the pods.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, expect } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { partialRun } from '../../engine/play/testing/partial-run.ts'
import { present } from '../../engine/resource/resource.ts'
import { nodePortsOf } from '../../kube/api/errors.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { withField } from '../../kube/manifest/normalize.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { objectOf, textOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { findUnserved } from '../../lab/apps/deploy/unserved.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { keepsMetalLbFact } from '../../systems/metallb/presence.ts'
import { findRefusal, isServedAt } from '../../systems/service-lb/ports.ts'
import { Cluster, type Lab } from '../support/manifests/cluster.ts'
import { runServiceLb } from '../support/manifests/service-lb.ts'
import { step } from '../support/step.ts'

const cluster = await Cluster.start({ runPod: runServiceLb })
afterAll(() => cluster.stop())

const [node, friend, stranger] = ['10.55.0.11', '10.1.2.3', '10.1.3.3']
const patient = { timeout: 60_000 }
const clusterIps = new Map<string, string>()

/** Its backend answers with the Service's name and all that it has received. */
function balancer(name: string, numbers: readonly number[], spec: object = {}, protocols = ['TCP']): AnyObject {
  const clusterIP = clusterIps.getOrInsert(name, `10.96.0.${100 + clusterIps.size}`)
  for (const port of numbers) startBackend(name, clusterIP, port)
  const ports = numbers.flatMap(port =>
    protocols.map(protocol => ({ name: `${protocol}-${port}`.toLowerCase(), port, protocol })),
  )
  return objectOf('v1', 'Service', name, { spec: { type: 'LoadBalancer', clusterIP, ports, ...spec } })
}

function startBackend(name: string, address: string, port: number): void {
  const server = createServer({ allowHalfOpen: true }, socket => {
    socket.on('error', () => undefined).write(`${name} `)
    socket.pipe(socket)
  })
  server.listen(port, address).unref()
  const socket = createSocket('udp4', (data, from) => socket.send(`${name} ${data}`, from.port, from.address))
  socket.bind(port, address).unref()
}

/** The answer, or the reason why there is none. A dropped packet shows only in the time that passes. */
async function ask(port: number, from = friend, message = 'hello'): Promise<string> {
  const socket = connect({ host: node, port, localAddress: from })
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(2000) })
    return await text(socket.end(message))
  } catch (error) {
    return error instanceof Error && error.name === 'AbortError' ? 'dropped' : String(Object(error).code)
  } finally {
    socket.destroy()
  }
}

async function askByUdp(port: number, from = friend, message = 'hello'): Promise<string> {
  await using socket = createSocket('udp4').bind(0, from)
  socket.send(message, port, node)
  return await once(socket, 'message', { signal: AbortSignal.timeout(2000) }).then(
    ([data]) => String(data),
    () => 'dropped',
  )
}

const awaitAnswer = (port: number, name: string) => expect.poll(() => ask(port), patient).toBe(`${name} hello`)
const apply = (...objects: readonly AnyObject[]) => cluster.kubectl('apply -f -', textOf(objects))
const read = (name: string): AnyObject => JSON.parse(cluster.kubectl(`get service ${name} -o json`))
const externalIpOf = (name: string) => stringsAt(read(name), 'status.loadBalancer.ingress.ip')
const awaitRefusal = (name: string, cause: string) =>
  expect.poll(() => findRefusal(read(name)), patient).toContain(cause)

async function labWith(objects: readonly AnyObject[]): Promise<Lab> {
  const { folder } = cluster.controlPlane
  writeFileSync(join(folder, 'shop.yaml'), textOf(objects))
  const entries = { shop: { manifests: ['shop.yaml'] } }
  const apps = await readApps({ apps: entries, file: join(folder, 'lab.yaml'), groups: new Map() })
  return { systems: apps.map(({ system }) => system) }
}

const web = balancer('web', [80, 8443], {}, ['TCP', 'UDP'])
const closed = balancer('closed', [9000], { loadBalancerSourceRanges: [' 10.1.2.0/24', '::1/128'] }, ['TCP', 'UDP'])
const objects = [web, balancer('second', [80]), closed, balancer('git', [3000, 22])]

step("an app's Service loses the external IP of an earlier release, and answers at all its ports", async () => {
  const label = { labels: { 'andamio.dev/owned-by': 'demo.shop' }, namespace: 'default' }
  await cluster.api.apply(withField(withMetadata(web, label), ['spec', 'externalIPs'], [node]))
  const changes = await cluster.converge(await labWith(objects))
  expect(changes.findIndex(line => line.includes('externalIPs'))).toBeGreaterThan(
    changes.findLastIndex(line => line.startsWith('manifest-ready service-lb')),
  )
  await expect.poll(() => externalIpOf('web'), patient).toEqual([node])
  expect(stringsAt(read('web'), 'spec.externalIPs')).toEqual([])
  expect([isServedAt(read('web'), node, 80), isServedAt(read('web'), node, 8)]).toEqual([true, false])
  expect(await Promise.all([ask(80), ask(8443), askByUdp(80), askByUdp(8443)])).toEqual(Array(4).fill('web hello'))
})

step('a large upload comes back whole, and each of many UDP clients gets its own answer', async () => {
  const upload = 'x'.repeat(20_000_000)
  expect((await ask(80, friend, upload)).length).toBe(upload.length + 'web '.length)
  // More than the proxy has flows.
  for (let index = 0; index < 1100; index++) expect(await askByUdp(80, friend, `${index}`)).toBe(`web ${index}`)
})

step('source ranges hold for TCP and UDP, as a field and as an annotation, and follow an edit', async () => {
  const askBoth = () => Promise.all([friend, stranger].flatMap(from => [ask(9000, from), askByUdp(9000, from)]))
  await expect.poll(askBoth, patient).toEqual(['closed hello', 'closed hello', 'dropped', 'dropped'])
  cluster.kubectl('delete service closed')
  const annotations = { 'service.beta.kubernetes.io/load-balancer-source-ranges': `192.0.2.0/24, ${stranger}/32` }
  apply(withMetadata(withField(closed, ['spec', 'loadBalancerSourceRanges'], undefined), { annotations }))
  await expect.poll(askBoth, patient).toEqual(['dropped', 'dropped', 'closed hello', 'closed hello'])
  apply(closed)
  await expect.poll(askBoth, patient).toEqual(['closed hello', 'closed hello', 'dropped', 'dropped'])
})

step('no Service takes a port of the node, of a program there, or of another Service', async () => {
  const program = createServer(socket => socket.resume().end('program hello')).listen(7000, node)
  await once(program, 'listening')
  const [nodePort = 0] = nodePortsOf(read('web'))
  apply(balancer('busy', [7000]), balancer('late', [nodePort]))
  await awaitRefusal('git', 'the port 22/TCP belongs to the node')
  await awaitRefusal('second', 'the port 80/TCP belongs to Service default/web')
  await awaitRefusal('late', 'belongs to Service default/web')
  await awaitRefusal('busy', 'address already in use')
  expect(await Promise.all([ask(22), ask(3000), ask(7000)])).toEqual(['ECONNREFUSED', 'ECONNREFUSED', 'program hello'])
  expect(['git', 'second', 'late', 'busy'].flatMap(externalIpOf)).toEqual([])

  program.close()
  apply(balancer('by-hand', [7001]))
  await awaitAnswer(7001, 'by-hand')
  expect(await ask(7000), 'while its program restarts').toBe('ECONNREFUSED')
  const run = partialRun({ lab: labOf(['cp']), hosts: { api: async () => present({ reader: cluster.api }) } })
  expect(await findUnserved(run)).toMatchObject([
    { message: expect.stringMatching(/busy \(and 3 more\): it has no external IP, because .* 7000\/TCP/) },
  ])
})

step('a Service keeps its address through kubectl apply, and gets it back after kubectl delete', async () => {
  const open = connect(80, node)
  await once(open, 'connect')
  apply(...objects)
  expect(await ask(80)).toBe('web hello')
  cluster.kubectl('delete service web')
  await expect.poll(() => ask(80), patient).toBe('ECONNREFUSED')
  apply(web)
  await awaitAnswer(80, 'web')
  await expect.poll(() => externalIpOf('web'), patient).toEqual([node])
  expect(await text(open.end('still here'))).toBe('web still here')
})

step("an edit to a port of the node, or to another type, ends the Service's address", async () => {
  apply(balancer('by-hand', [2379]))
  await awaitRefusal('by-hand', 'belongs to the node')
  expect([externalIpOf('by-hand'), await ask(7001)]).toEqual([[], 'ECONNREFUSED'])
  cluster.kubectl('patch service by-hand --patch {"spec":{"type":"NodePort"}}')
  await expect.poll(() => stringsAt(read('by-hand'), 'status.conditions.type'), patient).toEqual([])
})

step('up --app reserves the ports of a new Service', async () => {
  cluster.kubectl('label service web closed andamio.dev/owned-by=demo.shop')
  objects.push(balancer('new', [7002]))
  await cluster.up({ ...(await labWith(objects)), app: 'shop' })
  await awaitAnswer(7002, 'new')
  expect(await cluster.check(await labWith(objects))).toEqual([])
})

step("beside MetalLB it leaves the addresses alone, serves only the apps' Services, and takes over later", async () => {
  const lab = await labWith(objects)
  await cluster.up({ ...lab, known: { [keepsMetalLbFact]: () => true } })
  await expect.poll(() => stringsAt(read('web'), 'status.conditions.reason'), patient).toEqual(['Shared'])
  // As MetalLB's controller/service.go writes it.
  const status = { loadBalancer: { ingress: [{ ip: '10.55.0.240' }] } }
  cluster.kubectl(`patch service web --subresource status --patch ${JSON.stringify({ status })}`)
  apply(balancer('metal', [7003]))
  await expect.poll(() => stringsAt(read('metal'), 'status.conditions.reason'), patient).toEqual(['Shared'])
  expect([externalIpOf('web'), externalIpOf('metal')]).toEqual([['10.55.0.240'], []])
  expect([await ask(80), await ask(7003)]).toEqual(['web hello', 'ECONNREFUSED'])

  await cluster.up(lab)
  await expect.poll(() => ['web', 'metal'].flatMap(externalIpOf), patient).toEqual([node, node])
})
