import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { connectLocal } from '../connection/testing/local.ts'
import { sendEntries } from '../connection/upload.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { guard } from './writer.ts'

suiteNeeds('root')

const top = useSharedFolder()
const calls = join(top, 'calls')
mkdirSync(join(top, 'programs'))
writeFileSync(join(top, 'programs', 'sync'), `#!/bin/sh\necho "$@" >>${calls}\nexec /bin/sync "$@"\n`, { mode: 0o755 })
beforeEach(() => writeFileSync(calls, ''))

/** Runs on this machine, with its own fence file and lock in private mounts. */
const host = connectLocal('here', {
  env: { PATH: `${join(top, 'programs')}:/usr/sbin:/usr/bin:/sbin:/bin` },
  wrapper: [
    'unshare',
    '-m',
    'sh',
    '-c',
    'mount -t tmpfs none /run/lock && mount -t tmpfs none /var/lib && exec "$0" "$@"',
  ],
})

// For `sync FILE`, uutils coreutils flushes every file system of the host, and GNU only that file; `sync -d` is the
// same in both.
it.each([
  ['small', 10],
  ['large', 3_000_000],
])('flushes only the files that it has written, for a %s file behind a new permit', async (_, bytes) => {
  const file = { path: join(top, 'file'), content: 'x'.repeat(bytes), mode: '0600', owner: '0:0' }
  const script = `set -eu\n${guard({ token: 1, until: 2 ** 40 })}`
  expect(await sendEntries(host, [file], { script, seconds: 5 })).toMatchObject({ code: 0, stderr: '' })
  const synced = readFileSync(calls, 'utf8').trim().split('\n')
  expect(synced.length).toBeGreaterThan(1)
  expect(synced.filter(call => !/^-d .*\S/.test(call))).toEqual([])
})
