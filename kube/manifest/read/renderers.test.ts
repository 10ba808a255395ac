import { execFileSync } from 'node:child_process'
import { chmodSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { findRelease, installRelease } from './renderers.ts'
import { serveFiles, useEmptyCache } from './testing/folder.ts'

test('names the archives as the projects publish them', () => {
  expect(findRelease('helm', 'darwin', 'arm64')).toMatchObject({
    url: 'https://get.helm.sh/helm-v4.2.0-darwin-arm64.tar.gz',
    member: 'darwin-arm64/helm',
  })
  expect(findRelease('kustomize', 'linux', 'x64').url).toMatch(
    /kustomize%2Fv5.8.1\/kustomize_v5.8.1_linux_amd64.tar.gz$/,
  )
  expect(() => findRelease('helm', 'linux', 'riscv64')).toThrow('helm is not installed')
})

async function serveRelease() {
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'on')
  const member = 'linux-amd64/helm'
  const folder = writeFolder({ [member]: '#!/bin/sh\necho runs' })
  chmodSync(join(folder, member), 0o755)
  execFileSync('tar', ['-czf', 'helm.tar.gz', member], { cwd: folder })
  const { url } = await serveFiles(folder)
  const sha256 = await hashOfFile(join(folder, 'helm.tar.gz'), 'sha256', 'hex')
  return { name: 'helm', url: `${url}/helm.tar.gz`, member, sha256 } as const
}

test('downloads a program once', async () => {
  useEmptyCache()
  const release = await serveRelease()
  const messages: string[] = []
  const install = () => installRelease(release, message => messages.push(message))
  await install()
  expect(execFileSync(await install(), { encoding: 'utf8' })).toBe('runs\n')
  expect(messages).toEqual([`Downloading ${release.url}`])
})

test('with ANDAMIO_DOWNLOADS=off, only a program in the cache is used', async () => {
  useEmptyCache()
  const release = await serveRelease()
  const cached = await installRelease(release)
  vi.stubEnv('ANDAMIO_DOWNLOADS', 'off')
  expect(await installRelease(release)).toBe(cached)
  await expect(installRelease({ ...release, name: 'kustomize' })).rejects.toThrow('ANDAMIO_DOWNLOADS is off')
})

test('keeps nothing of a download that fails or has another checksum', async () => {
  const cache = useEmptyCache()
  const release = await serveRelease()
  await expect(installRelease({ ...release, sha256: '0'.repeat(64) })).rejects.toThrow('pinned checksum')
  await expect(installRelease({ ...release, url: `${release.url}.gone` })).rejects.toThrow('could not be downloaded')
  expect(readdirSync(join(cache, 'andamio/renderers'))).toEqual([])
})
