import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { beforeEach, expect, test, vi } from 'vitest'
import { listen } from '../engine/connection/testing/http.ts'
import { AndamioError } from '../engine/errors.ts'
import { absent, present, unknown } from '../engine/resource/resource.ts'
import { parsePackages } from './package-lists.ts'
import {
  choosePackageVersions,
  fetchPackageLists,
  originsFrom,
  type PackageLists,
  upstreamOrigins,
  upstreamSource,
  upstreamVars,
} from './upstream.ts'
import { versions } from './versions.ts'

const key = '-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nbody\n-----END PGP PUBLIC KEY BLOCK-----\n'
const never = new AbortController().signal
const ways = { mirror: true }
let server: Server
let answers: { status: number; body: string }[]
/** Answers by path; any other path returns a key. */
let files: Record<string, string>
let requests: string[]

beforeEach(async () => {
  requests = []
  answers = []
  files = {}
  server = createServer((request, response) => {
    requests.push(request.url ?? '')
    const file = files[request.url ?? '']
    const missing = Object.keys(files).length > 0 ? { status: 404, body: '' } : undefined
    const answer = file === undefined ? (answers.shift() ?? missing) : { status: 200, body: file }
    const { status, body } = answer ?? { status: 200, body: key }
    response.writeHead(status).end(body)
  })
  await listen(server)
})

function origins() {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    kubernetes: { url, keyUrl: `${url}/kubernetes.key`, fingerprint: 'A' },
    docker: { url: `${url}/docker`, keyUrl: `${url}/docker.key`, fingerprint: 'B' },
  }
}

test('returns upstream with its current keys', async () => {
  const { kubernetes, docker } = origins()
  expect(await upstreamSource(never, { kubernetes, docker }, ways)).toEqual({
    kubernetes: { url: kubernetes.url, key, fingerprint: 'A' },
    docker: { url: docker.url, key, fingerprint: 'B' },
    mirrors: {},
  })
  expect(requests.sort()).toEqual(['/docker.key', '/kubernetes.key'])
})

test('retries after a server error', async () => {
  answers = [{ status: 503, body: '' }]
  await expect(upstreamSource(never, origins(), ways)).resolves.toMatchObject({ kubernetes: { key }, docker: { key } })
  expect(requests).toHaveLength(3)
})

test('refuses an answer that is not a key at once, and names its URL', async () => {
  const bad = [
    { status: 404, body: 'gone' },
    { status: 200, body: '<html>Please log in to this network</html>' },
  ]
  for (const answer of bad) {
    answers = [answer, answer]
    requests = []
    const { kubernetes, docker } = origins()
    await expect(upstreamSource(never, { kubernetes, docker }, ways)).rejects.toMatchObject({
      failure: {
        code: 'upstream-key-unreadable',
        message: `The keys of ${kubernetes.url} and ${docker.url} cannot be read.`,
        place: `${kubernetes.keyUrl}\n${docker.keyUrl}`,
        cause: expect.not.stringContaining(';'),
      },
    })
    expect(requests.length).toBeLessThanOrEqual(2)
  }
})

test('names only the key that could not be read', async () => {
  const { kubernetes, docker } = origins()
  const elsewhere = { ...docker, keyUrl: 'http://127.0.0.1:9/docker.key' }
  await expect(upstreamSource(never, { kubernetes, docker: elsewhere }, { mirror: false })).rejects.toMatchObject({
    failure: {
      message: `The key of ${docker.url} cannot be read.`,
      place: elsewhere.keyUrl,
      next: expect.stringContaining('{ dockerUrl: ..., dockerKeyUrl: ... }'),
    },
  })
})

test('names an unreachable server with the system’s reason', async () => {
  const gone = origins()
  await new Promise(done => server.close(done))
  await expect(upstreamSource(never, gone, ways)).rejects.toMatchObject({
    failure: { place: expect.stringMatching(/\.key$/), cause: expect.stringContaining('ECONNREFUSED') },
  })
})

test('suggests a mirror only if hosts reach one, else a copy of upstream', async () => {
  const next = async (mirror: boolean): Promise<string> => {
    answers = [404, 404].map(status => ({ status, body: '' }))
    const error = await upstreamSource(never, origins(), { mirror }).catch(error => error)
    return error.failure.next
  }
  expect(await next(true)).toContain('source: mirror')
  const advice = await next(false)
  expect(advice).not.toContain('mirror')
  const variables = [...advice.matchAll(/(\w+): \.\.\./g)].map(([, name]) => name)
  expect(variables).toHaveLength(4)
  expect(Object.keys(upstreamVars)).toEqual(expect.arrayContaining(variables))
})

test('an inventory may name a copy of upstream, or only the key that signs it', () => {
  expect(originsFrom()).toEqual(upstreamOrigins)
  const { kubernetes, docker } = originsFrom({ kubernetesFingerprint: 'A', dockerUrl: 'https://copy.internal/docker' })
  expect(kubernetes).toEqual({ ...upstreamOrigins.kubernetes, fingerprint: 'A' })
  expect(docker).toEqual({ ...upstreamOrigins.docker, url: 'https://copy.internal/docker' })
})

const list = readFileSync(new URL('./fixtures/Packages', import.meta.url), 'utf8')
const bookworm = { arch: 'x86_64', os: { id: 'debian', codename: 'bookworm' } }
const dockerList = '/linux/debian/dists/bookworm/stable/binary-amd64/Packages'

test('reads lists from the repository, or from the folder of its key if only that is set', async () => {
  files = { '/core:/stable:/v1.36/deb/Packages': list, [`/docker${dockerList}`]: list }
  const { kubernetes, docker } = origins()
  const offer = await fetchPackageLists({ kubernetes, docker }, [bookworm, bookworm], never, '1.36.8')
  expect(offer).toMatchObject({ kubernetes: parsePackages(list), unread: [] })
  expect(offer.docker(bookworm)).toEqual(parsePackages(list))
  expect(requests.filter(path => path.endsWith('Packages'))).toHaveLength(2)
  const byKey = {
    kubernetes: { ...upstreamOrigins.kubernetes, keyUrl: `${kubernetes.url}/core:/stable:/v1.36/deb/Release.key` },
    docker: { ...upstreamOrigins.docker, keyUrl: `${docker.url}/linux/debian/gpg` },
  }
  expect((await fetchPackageLists(byKey, [bookworm], never, '1.36.8')).docker(bookworm)).toEqual(parsePackages(list))
})

test('uses no other server if only a key is set, with an unknown layout', async () => {
  const fetched = vi.spyOn(await import('../engine/connection/http-get.ts'), 'httpGet')
  const keyUrl = `${origins().kubernetes.url}/key`
  const named = { kubernetes: { ...upstreamOrigins.kubernetes, keyUrl }, docker: { ...upstreamOrigins.docker, keyUrl } }
  const offer = await fetchPackageLists(named, [bookworm], never)
  expect([offer.kubernetes, offer.docker(bookworm)]).toEqual([undefined, undefined])
  expect(offer.unread).toHaveLength(2)
  expect(fetched).not.toHaveBeenCalled()
})

const offer = (kubernetes?: string, docker?: string): PackageLists => ({
  kubernetes: kubernetes === undefined ? undefined : parsePackages(kubernetes),
  docker: platform => (platform && docker !== undefined ? parsePackages(docker) : undefined),
  unread: [],
})

test('a new host gets the newest patches of the lab’s minors, and the control plane’s of Kubernetes', () => {
  const host = { platform: bookworm, controlPlane: absent, kubernetes: '1.36.8' }
  const all = list.replace('Package: kubelet', 'Package: kubectl\nVersion: 1.36.2-2.1\nArchitecture: amd64\n\n$&')
  const newest = { kubernetes: '1.36.2', cniPlugins: '1.9.1', containerd: '2.3.6' }
  expect(choosePackageVersions(offer(all, list), host)).toEqual(newest)
  expect(choosePackageVersions(offer(all, list), { ...host, controlPlane: present('1.36.1') })).toEqual({
    ...newest,
    kubernetes: '1.36.1',
  })
  expect(
    choosePackageVersions(offer(all, list), { platform: undefined, controlPlane: unknown('it is stopped') }),
  ).toEqual({
    ...newest,
    kubernetes: undefined,
    containerd: undefined,
  })
})

test('without lists the host itself finds containerd and the CNI plugins, and Kubernetes has the pinned version', () => {
  expect(choosePackageVersions(offer(), { platform: bookworm, controlPlane: absent })).toEqual({
    kubernetes: versions.kubernetes.version,
    cniPlugins: '1',
    containerd: '2.3',
  })
})

test('a repository without the tested minor is an error that names what it has', () => {
  const newer = 'Package: containerd.io\nVersion: 2.4.1-1~debian.12~bookworm\nArchitecture: amd64\n'
  const { containerd } = choosePackageVersions(offer(list, newer), { platform: bookworm, controlPlane: absent })
  expect(containerd).toBeInstanceOf(AndamioError)
  expect(containerd).toMatchObject({ failure: { code: 'package-not-offered', cause: 'it has 2.4.1' } })
})
