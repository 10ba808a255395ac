// Seeded sequences of a student's edits, slips and faults lose no data unannounced. Arguments: COUNT (500), FIRST SEED.
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { ApiClient } from '../../kube/api/client.ts'
import { parseAdminConf, serverName } from '../../kube/api/cluster.ts'
import { Transport } from '../../kube/api/transport.ts'
import { ClusterWriter } from '../../kube/api/writer.ts'
import * as dependents from '../../kube/manifest/dependents.ts'
import * as losses from '../../kube/manifest/losses.ts'
import * as identity from '../../lab/identity/identity.ts'
import { say } from '../support/log.ts'
import { type ControlPlane, startControlPlane } from '../support/real-control-plane.ts'
import { Doubles } from '../support/term/doubles.ts'
import { prerequisites, Term } from '../support/term/model.ts'

const [count = 500, firstSeed = 1] = process.argv.slice(2).map(Number)
const steps = 6
const seedsPerTest = 50

let controlPlane: ControlPlane
let client: ApiClient
let api: ClusterWriter
beforeAll(async () => {
  // No controller runs that would remove the finalizer of a claim.
  controlPlane = await startControlPlane('test', ['--disable-admission-plugins=StorageObjectInUseProtection'])
  client = new ApiClient(new Transport({ ...parseAdminConf(controlPlane.adminConf), host: '127.0.0.1', serverName }))
  api = new ClusterWriter(client, () => undefined, new AbortController().signal)
  await api.until('the API server', 300, async () => (await api.readiness()).ready || 'it is starting')
  for (const object of prerequisites) await api.apply(object)
  await vi.waitFor(() => client.call({ method: 'GET', path: '/apis/lab.test/v1' }), 60_000)
})
afterAll(async () => {
  client.close()
  await controlPlane.stop()
})

async function play(first: number, last: number): Promise<void> {
  const world = new Doubles(api, controlPlane.adminConf)
  const terms = Array.from({ length: last - first + 1 }, (_, index) => new Term(world, first + index))
  for (const term of terms) {
    await world.reset()
    await term.play(steps)
  }
  const sum = (name: keyof Term['counts']): number => terms.reduce((total, { counts }) => total + counts[name], 0)
  say(`${sum('commands')} commands, ${sum('refused')} refused, ${sum('announcedLosses')} announced losses`)
}

for (let first = firstSeed; first < firstSeed + count; first += seedsPerTest) {
  const last = Math.min(first + seedsPerTest, firstSeed + count) - 1
  test(`seeds ${first} to ${last}`, () => play(first, last))
}

test('finds the fault: labs with one name share a folder', async () => {
  vi.spyOn(identity, 'identifyLab').mockImplementation(async ({ lab: { name, provider } }) => ({
    name,
    provider,
    key: name,
  }))
  vi.spyOn(identity, 'claimFolder').mockResolvedValue()
  await expect(play(1, seedsPerTest)).rejects.toThrow(/^Unannounced loss.*namesake[^\n]*$/s)
})

test('finds the fault: pruning does not follow owner references', async () => {
  vi.spyOn(dependents, 'dependentDataOf').mockReturnValue([])
  await expect(play(1, seedsPerTest)).rejects.toThrow('Unannounced loss: PersistentVolumeClaim db')
})

test('finds the fault: an app is removed without a word', async () => {
  const { pruneLosses } = losses
  vi.spyOn(losses, 'pruneLosses').mockImplementation((...args) =>
    pruneLosses(...args).filter(({ what }) => !what.startsWith('the installation')),
  )
  await expect(play(1, seedsPerTest)).rejects.toThrow('Unannounced loss: ConfigMap notes')
})
