import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { until, writerOf } from '../../../../kube/checks/cluster-reader.ts'
import { canRestartHosts, rebootHosts, startHosts, stopHost, waitUntilLabReady } from '../../../../kube/checks/hosts.ts'
import { describeRootOnly, readAsLoginUser } from '../../../../kube/checks/login-user.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import { expectClientSuccess, remoteFileNames } from './client.ts'
import type { FileManagerFixture } from './fixture.ts'
import { describePod, nodeOf, podRef, podsOf, readyPods } from './pods.ts'
import { sharedStorageLocation } from './storage.ts'

/** Seconds until the pod of a lost node is replaced: 50 s to notice, a minute until eviction, and the start. */
const limitSeconds = 420
const rounds = 5

/** A21: a worker is stopped; every file is still available through any other node. */
export const workerLost = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A21',
  title: 'A worker is stopped, and clients continue through the others',
  async look() {
    const { run, variant } = fixture
    expect(canRestartHosts(run), `provider ${run.provider.name} cannot start a stopped host again`)
    const writer = await writerOf(run)
    const brokers = new Set((await podsOf(writer, 'broker')).map(nodeOf))
    // Avoid the broker's node: clients need the only broker to find a server, and this check tests losing a server.
    const victim = (await readyPods(writer, 'server')).find(pod => !brokers.has(nodeOf(pod)))
    expect(victim !== undefined, "every server runs on the broker's node")
    const worker = nodeOf(victim)
    const stoppedAddress = run.ports.addressOf(worker)
    const others = fixture.nodes.filter(address => address !== stoppedAddress)
    const served = new Set<string>()
    let replacementSeconds: number
    try {
      await stopHost(run, worker)
      // The first reads happen while the cluster still considers the worker alive.
      for (let round = 0; round < rounds; round++)
        served.add(await downloadAll(fixture, others[round % others.length] ?? '', `lost-${round}`))
      replacementSeconds = await until(run, 'a replacement server', limitSeconds, async () => {
        const ready = (await readyPods(writer, 'server')).filter(pod => nodeOf(pod) !== worker)
        return ready.length >= variant.replicas ? true : `${ready.length} servers are ready`
      })
      for (let round = 0; round < rounds; round++)
        served.add(await downloadAll(fixture, others[round % others.length] ?? '', `later-${round}`))
    } finally {
      await startHosts(run)
    }
    await waitUntilLabReady(run)
    expect(served.size >= 2, `only ${[...served].join(', ')} served`)
    return `${worker} stopped with ${describePod(victim)}; ${served.size} servers served every file ${2 * rounds} times; replaced after ${replacementSeconds.toFixed(0)} s`
  },
})

/** A22: all servers are deleted and all workers restarted; afterwards the files are still there. */
export const allRestarted = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A22',
  title: 'Files outlive all servers and a restart of all workers',
  async look() {
    const { run, variant } = fixture
    const writer = await writerOf(run)
    const before = remoteFileNames(await expectClientSuccess(fixture, fixture.node, ['lls'], 'before'))
    const pods = await podsOf(writer, 'server')
    for (const { metadata } of pods) await writer.delete(podRef(metadata.name), metadata.uid)
    const workers = run.lab.groups.get('workers') ?? []
    await rebootHosts(run, workers)
    const seconds = await waitUntilLabReady(run)
    await until(run, 'all servers', limitSeconds, async () => {
      const ready = await readyPods(writer, 'server')
      return ready.length === variant.replicas ? true : `${ready.length} servers are ready`
    })
    const after = remoteFileNames(await expectClientSuccess(fixture, fixture.node, ['lls'], 'after'))
    const missing = before.filter(name => !after.includes(name))
    expect(missing.length === 0, `missing files: ${missing.join(', ')}`)
    const server = await downloadAll(fixture, fixture.node, 'restarted')
    return `${pods.length} servers deleted, ${workers.join(', ')} rebooted, settled ${seconds.toFixed(0)} s later; ${after.length} files listed, all test files intact from ${server}`
  },
})

/** A15: the files on the storage host's own disk are byte for byte what was uploaded. */
export const onStorageHost = ({ run, files }: FileManagerFixture): Check => ({
  id: 'S1-A15',
  title: 'The storage host has the files, byte for byte',
  async look() {
    const { host, folder } = sharedStorageLocation(run)
    const paths = files.map(({ name }) => `${folder}/${name}`)
    // ls exits 1 if a client's partial file vanishes meanwhile.
    const command = sh`ls -la ${folder} >/dev/null || [ $? = 1 ] && sha256sum -- ${paths}`
    const typed = await readAsLoginUser(run, host, command)
    const checksums = (typed ?? (await outputOf(run, host, command))).trim()
    const expected = files.map(({ content }, index) => `${sha256(content)}  ${paths[index]}`).join('\n')
    expect(checksums === expected, `${host} has\n${checksums}\nand not\n${expected}`)
    return `${host}: ${paths.join(', ')}${typed === undefined ? describeRootOnly(run, host, 'ls') : ''}`
  },
})

/** A16: a second client sees the same files, whichever server it gets. */
export const seenBySecondClient = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A16',
  title: 'A second client sees the same files',
  async look() {
    const names = fixture.files.map(({ name }) => name)
    const result = await expectClientSuccess(fixture, fixture.nodes.at(-1) ?? '', ['lls', 'exit'], 'second')
    const remoteFiles = remoteFileNames(result)
    const missing = names.filter(name => !remoteFiles.includes(name))
    expect(missing.length === 0, `${result.server} does not list ${missing.join(', ')}`)
    return `${names.join(', ')} by ${result.server}`
  },
})

/** A17: a file downloaded into an empty folder equals the uploaded one. */
export const downloaded = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A17',
  title: 'It downloads what was uploaded',
  async look() {
    const [file] = fixture.files
    const server = await downloadAll(fixture, fixture.nodes.at(-1) ?? '', 'third')
    return `${file?.name}: ${file?.content.trim()}, by ${server}`
  },
})

/** Downloads every test file through `node` into its own folder. The check fails if one differs. */
async function downloadAll(fixture: FileManagerFixture, node: string, subfolder: string): Promise<string> {
  const { files } = fixture
  const result = await expectClientSuccess(
    fixture,
    node,
    [...files.map(({ name }) => `download ${name}`), 'exit'],
    subfolder,
  )
  const folder = await fixture.ensureSubfolder(subfolder)
  for (const { name, content } of files) {
    const got = await readFile(join(folder, name), 'utf8').catch((error: Error) => error.message)
    expect(got === content, `${name} from ${result.server} is ${JSON.stringify(got)}`)
  }
  return result.server
}

const sha256 = (content: string): string => createHash('sha256').update(content).digest('hex')
