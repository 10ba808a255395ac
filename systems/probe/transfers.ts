import { createCipheriv, createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path/posix'
import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cluster } from '../../kube/api/cluster.ts'
import { nodePortsOf } from '../../kube/api/errors.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { clusterOf, nodeAddresses } from '../../kube/checks/cluster-reader.ts'
import { describeRequestError, readBodyPrefix, sendRequest } from '../../kube/checks/http.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { storagePathOf } from '../../roles/manifests/role.ts'

const limitMs = 180_000
/** A node's address may be a DNS name, which the probe would refuse. */
const headersFor = (token: string) => ({ Host: 'probe', Authorization: `Bearer ${token}` })

/** Read from the cluster, because the probe gives its usual ports to apps that want them. */
async function nodePortOf(run: Run, name: string): Promise<number> {
  const service = await (await clusterOf(run)).get({
    apiVersion: 'v1',
    kind: 'Service',
    namespace: probe.namespace,
    name,
  })
  const [port] = service ? nodePortsOf(service) : []
  expect(port !== undefined, `there is no Service ${probe.namespace}/${name} with a NodePort`)
  return port
}

/**
 * A9: other pods read byte for byte what one pod writes, also through other nodes; with `bothWays` the data is also
 * written through them.
 */
export function transfers(megabytes: number, { bothWays }: { bothWays: boolean }): Check {
  return {
    id: `S1-A9-${megabytes}MB`,
    title: `${megabytes} MB written on one node are equal on the others and through every NodePort`,
    async look(run) {
      const pods = await listRunningPods(run)
      const [subPath = ''] = stringsAt(pods[0], 'spec.containers.volumeMounts.subPath')
      return withToken(run, subPath, `verify-${megabytes}`, async token => {
        const addresses = nodeAddresses(run)
        const nodes = pods.map(({ spec }) => spec.nodeName ?? '').sort()
        // manifests/probe has at most three replicas.
        const expected = Math.min(3, run.lab.groups.get('workers')?.length ?? 0)
        expect(
          nodes.length >= expected && nodes.length > 0 && new Set(nodes).size === nodes.length,
          `probe pods run on ${nodes.join(', ') || 'no node'}; expected: ${expected} different nodes`,
        )
        const bytes = new TestBytes(megabytes * 1_000_000)
        const sha256 = bytes.digest()
        const [writer = '', ...readers] = nodes
        const at = (node: string, port: number) => `http://${addresses.get(node)}:${port}/files/verify-${megabytes}`
        const [port, localPort] = [await nodePortOf(run, probe.service), await nodePortOf(run, probe.localService)]
        const startedAt = performance.now()
        await put(at(writer, localPort), bytes, sha256, token, run)
        const wroteIn = (performance.now() - startedAt) / 1000
        // Through each node's own pod, so that every pod is tested; then through every node, which forwards to any pod.
        const reads = [
          ...(bothWays ? readers : []).map(node => at(node, localPort)),
          ...[...addresses.keys()].map(node => at(node, port)),
        ]
        for (const url of reads) await expectChecksum(url, sha256, token, run)
        for (const node of bothWays ? addresses.keys() : []) {
          await put(at(node, port), bytes, sha256, token, run)
          await expectChecksum(at(writer, localPort), sha256, token, run)
        }
        return `written on ${writer} in ${wroteIn.toFixed(1)} s, equal ${readers.length > 0 ? `on ${readers.join(', ')} and ` : ''}through ${[...addresses.keys()].join(', ')}${bothWays ? ', both ways' : ''}`
      })
    },
  }
}

/**
 * The probe accepts a token while its folder has a file of that name. The test file goes with it: the probe cannot
 * remove it, and every later backup would include it.
 */
async function withToken(
  run: Run,
  subPath: string,
  name: string,
  work: (token: string) => Promise<string>,
): Promise<string> {
  const [storage] = run.hosts.inGroup('storage')
  expect(storage !== undefined, 'the storage host is not available')
  const folder = join(storagePathOf(run.view(cluster.name), storage), subPath)
  const token = new Secret(randomBytes(16).toString('hex')).reveal()
  const tokenFile = `${folder}/.token-${token}`
  const on = await run.hosts.writer(storage)
  await on.run(sh`: >${tokenFile}`, { what: 'create a token for the probe' })
  try {
    return await work(token)
  } finally {
    // A failure here must not hide the result of the check.
    await on
      .run(sh`rm -f -- ${tokenFile} ${`${folder}/${name}`}`, { what: `remove ${name}` })
      .catch(() => run.ending.remind(`${name} could not be removed from ${folder}.`))
  }
}

async function listRunningPods(run: Run): Promise<readonly Pod[]> {
  const reader = await clusterOf(run)
  const pods = await reader.list<Pod>(
    { apiVersion: 'v1', kind: 'Pod' },
    { namespace: probe.namespace, labelSelector: 'app=probe' },
  )
  return pods.filter(({ status }) => status.phase === 'Running')
}

async function put(url: string, bytes: TestBytes, sha256: string, token: string, run: Run): Promise<void> {
  const headers = {
    ...headersFor(token),
    'Content-Digest': `sha-256=:${sha256}:`,
    'Content-Type': 'application/octet-stream',
    'Content-Length': bytes.length,
  }
  const response = await sendRequest('PUT', url, { body: bytes.pieces(), headers, limitMs, run })
  const body = await readBodyPrefix(response)
  expect(response.statusCode === 201, `PUT ${url}: ${response.statusCode} ${body}`)
}

/** Reads in chunks. The check fails if the received data has another SHA-256 (base64). */
export async function expectChecksum(url: string, sha256: string, token: string, run: Run): Promise<void> {
  const response = await sendRequest('GET', url, { headers: headersFor(token), limitMs, run })
  if (response.statusCode !== 200) expect(false, `GET ${url}: ${response.statusCode} ${await readBodyPrefix(response)}`)
  const hash = createHash('sha256')
  let bytes = 0
  try {
    for await (const chunk of response) {
      hash.update(chunk)
      bytes += chunk.length
    }
  } catch (error) {
    expect(false, `GET ${url}: interrupted after ${bytes} bytes: ${describeRequestError(error)}`)
  }
  const got = hash.digest('base64')
  expect(got === sha256, `GET ${url}: SHA-256 ${got}, sent ${sha256}`)
}

const chunkBytes = 65_536

/**
 * Random bytes that no cache has seen and that do not compress, the same at every reading. Generated in chunks, twice
 * if their hash is sent first, so that they are never in memory as a whole.
 */
export class TestBytes {
  readonly length: number
  readonly #key: Buffer

  constructor(length: number, key: Buffer = randomBytes(32)) {
    this.length = length
    this.#key = key
  }

  *pieces(): Generator<Buffer> {
    const stream = createCipheriv('aes-256-ctr', this.#key, Buffer.alloc(16))
    const zeros = Buffer.alloc(chunkBytes)
    for (let left = this.length; left > 0; left -= chunkBytes) yield stream.update(zeros.subarray(0, left))
  }

  /** SHA-256, in base64 as in a Content-Digest. */
  digest(): string {
    const hash = createHash('sha256')
    for (const piece of this.pieces()) hash.update(piece)
    return hash.digest('base64')
  }
}

/** Objects of manifests/probe: three pods of images/probe on three nodes, one volume, two Services. */
export const probe = {
  namespace: 'probe',
  volume: 'probe-volume',
  claim: 'probe-claim',
  /** Service that any node forwards to any pod. */
  service: 'probe',
  /** Service that a node forwards to its own pod only. */
  localService: 'probe-local',
  nodePort: 30080,
  localNodePort: 30081,
  /** Its folder in manifests/. */
  folder: 'probe',
} as const
