/**
 * The default lab under load: two other processes use this machine's processors while it is built, and then it stores
 * 6,000 ConfigMaps of 23 KB. Needs root; `npm run e2e -- load`, about 20 minutes.
 */

import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { readRecord } from '../../engine/state/subnet.ts'
import { adminConfPath, parseAdminConf, serverName } from '../../kube/api/cluster.ts'
import { Transport } from '../../kube/api/transport.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'load', from: 'local' })
const configMaps = 6000
const bytesOfEach = 23_000

const mappings = async () => Number(await readFile('/proc/sys/vm/max_map_count', 'utf8'))

/** Runs `work` while two processes keep the processors busy. */
async function whileBusy<T>(work: () => Promise<T>): Promise<T> {
  const others = [1, 2].map(() => spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' }))
  try {
    return await work()
  } finally {
    for (const other of others) other.kill('SIGKILL')
  }
}

/** Opens the API of the lab as its administrator. */
async function api(): Promise<Transport> {
  const { port, ca, cert, key } = parseAdminConf(await lab.on('cp', `cat ${adminConfPath}`))
  const host = readRecord(join(lab.stateFolder, 'network.json'))?.addresses.cp
  assert(host !== undefined, 'the control plane has an address')
  return new Transport({ host, port, serverName, ca, cert, key })
}

async function restartsOfApiServer(wire: Transport): Promise<number> {
  const path = '/api/v1/namespaces/kube-system/pods/kube-apiserver-cp'
  const { body } = await wire.send({ method: 'GET', path, timeoutSeconds: 60 })
  return JSON.parse(body).status.containerStatuses[0].restartCount
}

step(
  'up succeeds while two other processes use the processors',
  async () => {
    say(`vm.max_map_count before up: ${await mappings()}`)
    assert((await mappings()) <= 65530, "this machine has Linux's default limit of memory mappings")
    const up = await whileBusy(() => lab.up())
    expect(up.exit, 'exit status of up').toBe(0)
    figure('first up beside two busy processes', (up.end?.seconds ?? Number.NaN) / 60, { atMost: 30 }, 'min')
  },
  firstUp,
)

step(`${configMaps} ConfigMaps of ${bytesOfEach} bytes are accepted`, async () => {
  const wire = await api()
  const before = await restartsOfApiServer(wire)
  const began = performance.now()
  const refused: string[] = []
  let next = 0
  const store = async (): Promise<void> => {
    while (next < configMaps) {
      const name = `load-${next++}`
      const data = { text: randomBytes(bytesOfEach / 2).toString('hex') }
      const body = JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data })
      const headers = { 'content-type': 'application/json' }
      const path = '/api/v1/namespaces/default/configmaps'
      const answer = await wire.send({ method: 'POST', path, headers, body, timeoutSeconds: 60 })
      if (answer.status !== 201) refused.push(`${name}: ${answer.status} ${answer.body.slice(0, 200)}`)
      if (next % 1000 === 0) say(`${next} stored`)
    }
  }
  await Promise.all(Array.from({ length: 8 }, store))
  for (const each of refused.slice(0, 5)) say(each)
  figure('ConfigMaps refused', refused.length, { atMost: 0 }, 'ConfigMaps')
  say(`${Math.round(configMaps / ((performance.now() - began) / 1000))} ConfigMaps per second`)
  figure('restarts of the API server', (await restartsOfApiServer(wire)) - before, { atMost: 0 }, 'restarts')
  wire.close()
})

step('the lab is healthy afterwards', async () => {
  await lab.succeed('status')
})
