import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../engine/testing/scratch.ts'
import { localRepositories } from './apt.ts'

const repositoryOf = (minor: string) => `pkgs.k8s.io/core:/stable:/v${minor}/deb`

test.each([
  ['the default minor', ['1.36'], '1.36'],
  ['a pinned minor', ['1.37'], '1.37'],
  ['both, as in 0.6.0', ['1.36', '1.37'], '1.37'],
])('a disk image installs from the repository that was built: %s', async (_, minors, expected) => {
  const keys = minors.map(minor => [`${repositoryOf(minor)}/Release.key`, `key of ${minor}`])
  const built = writeFolder({ ...Object.fromEntries(keys), 'download.docker.com/linux/debian/gpg': 'key of Docker' })
  const scratch = writeFolder()
  const sources = await localRepositories({ outputOf: () => built, scratch }, 'bookworm')
  expect(sources).toContain(`URIs: copy:${join(built, repositoryOf(expected))}\n`)
  expect(await readFile(join(scratch, 'kubernetes.asc'), 'utf8')).toBe(`key of ${expected}`)
})
