import { readFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { fetchPackages, newestPatch, parsePackages } from './package-lists.ts'

// Fields and versions of pkgs.k8s.io and download.docker.com. The former's list is recorded in the tests of
// dkoshkin/kubernetes-upgrader (internal/debian): 1.36.2 has the revision -2.1, all others -1.1.
const list = readFileSync(new URL('./fixtures/Packages', import.meta.url), 'utf8')
const never = new AbortController().signal
const serving = async (answer: RequestListener): Promise<string> => `${await serve(answer)}/deb`

test('selects the newest patch of a minor that all packages have for the architecture', () => {
  const packages = parsePackages(list)
  const newest = (names: readonly string[], minor: string, architecture = 'amd64') =>
    newestPatch(packages, { names, minor, architecture })
  expect(newest(['kubeadm'], '1.36')).toBe('1.36.10')
  expect(newest(['kubeadm', 'kubelet'], '1.36')).toBe('1.36.2')
  expect(newest(['kubeadm'], '1.36', 'arm64')).toBe('1.36.2')
  expect(newest(['kubernetes-cni'], '1.9')).toBe('1.9.1')
  expect(newest(['kubeadm'], '1.3')).toBeUndefined()
  expect(newest(['containerd.io'], '2.3')).toBe('2.3.6')
})

test('reads a compressed or a plain list, and retries after a server error', async () => {
  let stumbles = 1
  const compressed = await serving((request, answer) => {
    if (stumbles-- > 0) answer.writeHead(503).end()
    else if (request.url === '/deb/Packages.gz') answer.end(gzipSync(list))
    else answer.writeHead(404).end()
  })
  expect(await fetchPackages(compressed, never)).toEqual(parsePackages(list))
  const plain = await serving((request, answer) => {
    if (request.url === '/deb/Packages') answer.end(list)
    else answer.writeHead(404).end()
  })
  expect(await fetchPackages(plain, never)).toEqual(parsePackages(list))
})

test('names a folder without a package list', async () => {
  const folder = await serving((_, answer) => answer.writeHead(404).end())
  await expect(fetchPackages(folder, never)).rejects.toThrow(`there is no package list in ${folder}`)
})
