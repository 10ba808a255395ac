import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeProgram } from '../../engine/testing/files.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { pullScript } from './images-pulled.ts'

/** The ends of the errors in containerd's core/remotes/docker/resolver.go and core/remotes/errors. */
const busy = 'ctr: unexpected status from HEAD request to https://registry.test/v2/pause: 503 Service Unavailable'
const missing = 'ctr: registry.test/pause:1: not found'

test.each([
  { error: busy, failures: 2, calls: 3, status: 0, stderr: '' },
  { error: busy, failures: 9, calls: 5, status: 1, stderr: `${busy}\n` },
  { error: missing, failures: 9, calls: 1, status: 1, stderr: `${missing}\n` },
])('$failures times $error: $calls pulls', ({ error, failures, calls, status, stderr }) => {
  const folder = writeFolder()
  const log = join(folder, 'calls')
  writeProgram(folder, 'sleep', ':')
  writeProgram(
    folder,
    'ctr',
    `printf . >>${log}; [ $(wc -c <${log}) -gt ${failures} ] || { echo '${error}' >&2; exit 1; }`,
  )
  const env = { PATH: `${folder}:${process.env.PATH}` }
  const result = spawnSync('sh', ['-euc', pullScript('registry.test/pause:1')], { env, encoding: 'utf8' })
  expect(result).toMatchObject({ status, stderr })
  expect(readFileSync(log, 'utf8')).toHaveLength(calls)
})
