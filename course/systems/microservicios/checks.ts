import { json } from 'node:stream/consumers'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { skipWithoutSpareWorker, writeDuringPowerFailure } from '../../../kube/checks/hosts.ts'
import { sendRequest } from '../../../kube/checks/http.ts'
import { describeLoad, writeDuringFault } from '../../../kube/checks/load.ts'
import { limitSeconds, Namespace } from '../../../kube/checks/namespace.ts'
import { scene, showCommand, showKubectl, showOutput } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

type Lab = CheckedLab<{ readonly replicas: number; readonly workers: number }>

const namespace = 'microservicios'
const bakery = new Namespace(namespace)

/** An order, as the order service returns it. */
interface Order {
  readonly id: string
  readonly state: 'waiting' | 'baking' | 'ready'
  readonly worker?: string
  /** How many times a worker started processing the order. */
  readonly tries?: number
}

type OrderCounts = { readonly [state in Order['state']]: { readonly count: number } }

export const checks = (): readonly Check[] => [
  {
    id: 'S5-M1',
    title: 'An order is accepted at once, and a worker processes it later',
    async look(run) {
      const startedAt = performance.now()
      const { id } = await order(run, 'croissant')
      const accepted = Math.round(performance.now() - startedAt)
      const [{ worker = '' } = {}] = await untilReady(run, [id])
      const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
      const log = await (await clusterOf(run)).logs(namespace, worker, 'worker', 1000)
      expect(log.includes(`order ${id}: ready`), `the log of ${worker} does not have the order ${id}`)
      return `order ${id} accepted after ${accepted} ms, ready after ${seconds} s by ${worker}, whose log has it`
    },
  },
]

export const disruptiveChecks = ({ run, vars: { workers } }: Lab): readonly Check[] => [
  {
    id: 'S5-M2',
    title: 'Without workers, orders are still accepted, and wait',
    look: run => withoutWorkers(run, workers, async () => undefined),
  },
  {
    id: 'S5-M3',
    title: 'A worker is killed while it bakes, and another one takes its order',
    async look(run) {
      const before = await countOrders(run)
      const { id } = await order(run, 'cake')
      const victim = await untilBaking(run, id)
      await bakery.kill(run, victim)
      const [finished] = await untilReady(run, [id])
      expect((finished?.tries ?? 0) > 1, `order ${id} was ready before ${victim} was killed`)
      const added = (await countOrders(run)) - before
      expect(added === 1, `one order was placed, and the shop counts ${added}`)
      return `${victim} killed with order ${id}; started ${finished?.tries} times, counted once, by ${finished?.worker}`
    },
  },
  {
    id: 'S5-M4',
    title: 'The broker is killed, and the orders in its queue are still there',
    look: run => withoutWorkers(run, workers, () => bakery.kill(run, 'rabbitmq-0')),
  },
  {
    id: 'S5-M5',
    title: 'A rush of orders scales the workers beyond the order service',
    async look(run) {
      const before = await bakery.pods(run, 'order-service')
      const orders = await Promise.all(Array.from({ length: 30 }, () => order(run, 'cake')))
      let workerCount = 0
      await until(run, 'more workers', limitSeconds, async () => {
        workerCount = (await bakery.pods(run, 'worker')).length
        return workerCount > workers ? true : `${workerCount} workers`
      })
      await untilReady(run, orders.map(idOf))
      const after = await bakery.pods(run, 'order-service')
      expect(after.length < workerCount, `${after.length} pods take orders, ${workerCount} bake`)
      return `${orders.length} orders: ${workerCount} workers instead of ${workers}; ${before.length} pods take orders, then ${after.length}`
    },
  },
  {
    id: 'S5-M-kills',
    title: 'A worker, a pod of the order service and the broker are killed under load, and no accepted order is lost',
    async look(run) {
      const summary: string[] = []
      for (const app of ['worker', 'order-service', 'rabbitmq']) {
        const observed = await whileOrdering(run, () => killWithOrderInFlight(run, app))
        summary.push(`${app}: ${observed}`)
      }
      return summary.join('; ')
    },
  },
  skipWithoutSpareWorker(run, powerFailure),
]

const powerFailure: Check = {
  id: 'S5-M-node',
  title: 'The node of the broker loses power under load, and no accepted order is lost',
  look: async run => writeDuringPowerFailure(run, await bakery.nodeOf(run, 'rabbitmq-0'), whileOrdering),
}

/** Places an order first: under this light load, none might be in flight. Retries if it finishes before the kill. */
async function killWithOrderInFlight(run: Run, app: string, attemptsLeft = 3): Promise<void> {
  expect(attemptsLeft > 0, `no order was in flight when ${app} was killed`)
  const pod = (await bakery.pods(run, app)).find(pod => podReadiness(pod).ready)
  expect(pod !== undefined, `there is no pod ${app}`)
  const { id } = await order(run, 'cake')
  const baker = await untilBaking(run, id)
  const { state } = await requestShop<Order>(run, 'GET', `orders/${id}`)
  await bakery.kill(run, app === 'worker' ? baker : pod.metadata.name)
  const [{ tries = 0 } = {}] = await untilReady(run, [id])
  const wasInFlight = app === 'worker' ? tries > 1 : state === 'baking'
  if (!wasInFlight) await killWithOrderInFlight(run, app, attemptsLeft - 1)
}

/** Places orders through a worker node during a fault. The check fails unless all accepted orders become ready. */
async function whileOrdering(run: Run, fault: () => Promise<unknown>, worker?: string): Promise<string> {
  const { url, ...endpoint } = await ingressEndpoint(run, 'orders', worker)
  // The order service times out after 10 s. The minimum number of workers can sustain this rate on slow hosts.
  const request = { ...endpoint, url: `${url}orders`, body: '{"item":"croissant"}', rate: 1, limitMs: 15_000 }
  const load = await writeDuringFault(run, { ...request, idOf: response => idOf(JSON.parse(response)) }, fault)
  const finished = await untilReady(run, load.acknowledged)
  const retriedCount = finished.filter(({ tries = 0 }) => tries > 1).length
  return `${describeLoad(load)}, all ${finished.length} accepted orders are ready, ${retriedCount} were retried`
}

export const demo = ({ run }: Lab): readonly Check[] => [
  scene('S5-M1', 'One order, from the counter to the shelf', async () => {
    const { url } = await ingressEndpoint(run, 'orders')
    showCommand(run, `curl --data '{"item": "cake"}' ${url}orders`)
    const placed = await order(run, 'cake')
    showOutput(run, JSON.stringify(placed))
    const [finished] = await untilReady(run, [placed.id])
    showCommand(run, `curl ${url}orders/${placed.id}`)
    showOutput(run, JSON.stringify(finished))
  }),
  scene('S5-M5', 'A rush: sixty orders at once, and more workers', async () => {
    const orders = await Promise.all(
      Array.from({ length: 60 }, (_, index) => order(run, index % 2 ? 'cake' : 'croissant')),
    )
    await watchOrders(run, orders)
    await showKubectl(run, `-n ${namespace} get deployments`)
  }),
  scene('S5-M3', 'A worker is killed with a cake in the oven', async () => {
    const { id } = await order(run, 'cake')
    const victim = await untilBaking(run, id)
    showOutput(run, `${victim} bakes order ${id}, and is killed`)
    await bakery.kill(run, victim)
    const [finished] = await untilReady(run, [id])
    showOutput(run, JSON.stringify(finished))
  }),
  scene('S5-M4', 'The broker is killed while twenty orders wait', async () => {
    const orders = await Promise.all(Array.from({ length: 20 }, () => order(run, 'cake')))
    await Promise.all([bakery.kill(run, 'rabbitmq-0'), watchOrders(run, orders)])
    showOutput(run, `all ${orders.length} orders are ready`)
  }),
]

/** Places orders while there are no workers, then restarts the workers and waits until everything is ready. */
async function withoutWorkers(run: Run, workers: number, act: () => Promise<void>): Promise<string> {
  const orders: Order[] = []
  try {
    await scaleWorkers(run, 0)
    for (let count = 0; count < 10; count++) orders.push(await order(run, 'croissant'))
    await act()
    // The replica that answers may not have read the last order from the stream yet.
    await until(run, 'the orders to be listed', 60, async () => {
      const { waiting } = await requestShop<OrderCounts>(run, 'GET', 'orders')
      return waiting.count >= orders.length ? true : `${waiting.count} of ${orders.length} orders wait`
    })
  } finally {
    await scaleWorkers(run, workers)
  }
  const startedAt = performance.now()
  const finished = await untilReady(run, orders.map(idOf))
  const seconds = Math.round((performance.now() - startedAt) / 1000)
  return `${finished.length} orders waited; with ${workers} workers they were ready after ${seconds} s`
}

/** Prints how many orders have each state, until all of `orders` are ready. */
async function watchOrders(run: Run, orders: readonly Order[]): Promise<void> {
  let summary = ''
  await until(run, 'the orders', limitSeconds, async () => {
    const { waiting, baking, ready } = await requestShop<OrderCounts>(run, 'GET', 'orders')
    const workers = (await bakery.pods(run, 'worker')).length
    const line = `${waiting.count} in the queue, ${baking.count} in the oven, ${ready.count} ready; ${workers} workers`
    if (line !== summary) showOutput(run, line)
    summary = line
    return waiting.count + baking.count === 0 ? true : line
  })
  await untilReady(run, orders.map(idOf))
}

async function countOrders(run: Run): Promise<number> {
  const { waiting, baking, ready } = await requestShop<OrderCounts>(run, 'GET', 'orders')
  return waiting.count + baking.count + ready.count
}

const idOf = ({ id }: Order): string => id

const order = (run: Run, item: string): Promise<Order> => requestShop(run, 'POST', 'orders', { item })

/** Sends a request to the order service and returns its JSON. The check fails on an error status. */
async function requestShop<T>(run: Run, method: 'GET' | 'POST', path: string, body?: object): Promise<T> {
  const { url, ...endpoint } = await ingressEndpoint(run, 'orders')
  const sent = body && { body: [Buffer.from(JSON.stringify(body))] }
  const response = await sendRequest(method, `${url}${path}`, { ...endpoint, ...sent, limitMs: 20_000, run })
  const value = await json(response)
  expect((response.statusCode ?? 0) < 300, `${method} ${url}${path}: ${response.statusCode} ${JSON.stringify(value)}`)
  return value as T
}

/** Polls these orders, one after the other, until all are ready. */
async function untilReady(run: Run, ids: readonly string[]): Promise<readonly Order[]> {
  const finished: Order[] = []
  await until(run, 'orders to be ready', limitSeconds, async () => {
    for (const id of ids.slice(finished.length)) {
      const now = await requestShop<Order>(run, 'GET', `orders/${id}`)
      if (now.state !== 'ready') return `order ${id} is ${now.state}, ${finished.length} of ${ids.length} are ready`
      finished.push(now)
    }
    return true
  })
  return finished
}

/** Name of the pod that is processing an order, or has finished it between two polls. */
async function untilBaking(run: Run, id: string): Promise<string> {
  let worker = ''
  await until(run, 'a worker', limitSeconds, async () => {
    const now = await requestShop<Order>(run, 'GET', `orders/${id}`)
    worker = now.worker ?? ''
    return now.state !== 'waiting' ? true : `order ${id} is ${now.state}`
  })
  return worker
}

async function scaleWorkers(run: Run, replicas: number): Promise<void> {
  await (await writerOf(run)).patch(bakery.ref('Deployment', 'worker'), { spec: { replicas } })
  await until(run, `${replicas} workers`, limitSeconds, async () => {
    const pods = await bakery.pods(run, 'worker')
    const ready = pods.filter(pod => podReadiness(pod).ready)
    const done = replicas === 0 ? pods.length === 0 : ready.length >= replicas
    return done ? true : `${ready.length} of ${pods.length} are ready`
  })
}
