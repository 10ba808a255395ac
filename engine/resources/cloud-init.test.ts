import { readFile } from 'node:fs/promises'
import { afterEach, describe, expect, it } from 'vitest'
import { factsScript, readFacts } from '../resource/facts.ts'
import { cloudInitScript } from '../resource/host.ts'
import { compose } from '../resource/host-query.ts'
import { whyNotReadOnly } from '../shell/testing/read-only.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()
afterEach(() => root().sh('rm -rf /run/cloud-init /etc/cloud /usr/local/bin/systemctl'))

/**
 * Files that these versions of cloud-init have written on a real host, and systemd's state of the last stage meanwhile.
 */
type Recording = { readonly status: object; readonly result?: object }
const recording = async (name: string): Promise<Recording> =>
  JSON.parse(await readFile(new URL(`../resource/fixtures/cloud-init/${name}.json`, import.meta.url), 'utf8'))

const runs = 'ActiveState=activating\nJob=64'
const nobodyAsks = 'exit 9'

/** Creates a host's files as they were, with a matching systemctl. */
async function layOut(files: Readonly<Record<string, string>>, final?: string): Promise<void> {
  const place = (path: string) => `mkdir -p "$(dirname ${path})"; cat >${path}`
  for (const [path, stdin] of Object.entries(files))
    await root().connection.exec(`sh -c '${place(path)}'`, { stdin, timeoutSeconds: 10 })
  const says = final === undefined ? nobodyAsks : `cat <<'E'\n${final}\nE`
  const stdin = `#!/bin/sh\n${says}\n`
  const path = '/usr/local/bin/systemctl'
  await root().connection.exec(`sh -c '${place(path)}; chmod 755 ${path}'`, { stdin, timeoutSeconds: 10 })
}

async function asRecorded(name: string, final?: string) {
  const { status, result } = await recording(name)
  const json = (part: object) => `${JSON.stringify(part, undefined, 1)}\n`
  await layOut(
    {
      '/run/cloud-init/enabled': '',
      '/run/cloud-init/status.json': json(status),
      ...(result ? { '/run/cloud-init/result.json': json(result) } : {}),
    },
    final,
  )
  return stateOf()
}

async function stateOf() {
  const batch = compose([{ script: factsScript, timeoutSeconds: 20 }], false)
  const { stdout, stderr } = await root().connection.exec('sh -s', { stdin: batch.script, timeoutSeconds: 20 })
  const [answer] = batch.parse(stdout, stderr)
  if (!answer) throw new Error(stderr)
  return readFacts(answer).cloudInit
}

describe('cloud-init', () => {
  it('is absent if it is not installed, disabled in either way, or not scheduled for this boot', async () => {
    await layOut({})
    expect(await stateOf()).toEqual({ is: 'none' })
    const { status } = await recording('22.4.2-error')
    const left = { '/run/cloud-init/status.json': JSON.stringify(status) }
    await layOut({ ...left, '/run/cloud-init/disabled': '' })
    expect(await stateOf()).toEqual({ is: 'none' })
    await root().sh('rm -r /run/cloud-init')
    await layOut({ ...left, '/etc/cloud/cloud-init.disabled': '' })
    expect(await stateOf()).toEqual({ is: 'none' })
  })

  it('runs before its first stage, while its units are queued', async () => {
    await layOut({ '/run/cloud-init/enabled': '' }, 'ActiveState=inactive\nJob=64')
    expect(await stateOf()).toEqual({ is: 'running', stage: 'before its first stage' })
  })

  it('runs in its last stage, also when an earlier one has failed or complained', async () => {
    const running = { is: 'running', stage: 'in its stage modules-final' }
    expect(await asRecorded('22.4.2-error-running', runs)).toEqual(running)
    expect(await asRecorded('25.1.4-degraded-running', runs)).toEqual(running)
  })

  it('is done, without a request to systemd', async () => {
    expect(await asRecorded('22.4.2-done')).toEqual({ is: 'done', warnings: [] })
  })

  it('is done with warnings', async () => {
    const warnings = [
      "WARNING: cloud-config failed schema validation! You may run 'sudo cloud-init schema --system' to check the details.",
    ]
    expect(await asRecorded('25.1.4-degraded')).toEqual({ is: 'done', warnings })
  })

  it('has failed with its errors, each once', async () => {
    expect(await asRecorded('22.4.2-error')).toEqual({
      is: 'failed',
      errors: [
        expect.stringMatching(/^\('locale', ProcessExecutionError\("Unexpected error while running command\.\\n/),
      ],
    })
    expect(await asRecorded('22.4.2-runcmd-error')).toMatchObject({
      errors: [expect.stringContaining('Runparts: 1 failures')],
    })
  })

  it.each([
    ['crashed in its last stage', 'ActiveState=failed\nJob='],
    ['will never reach it', 'ActiveState=inactive\nJob='],
  ])('has failed when it %s', async (_, final) => {
    expect(await asRecorded('22.4.2-killed', final)).toEqual({
      is: 'failed',
      errors: ['it stopped in its stage modules-final and will not continue'],
    })
  })

  it('with malformed files is an error', async () => {
    await layOut({ '/run/cloud-init/status.json': '{}', '/run/cloud-init/result.json': '{"v1": {}}' })
    await expect(stateOf()).rejects.toThrow('unexpected cloud-init output')
  })

  it('is not changed by the probe', () => {
    expect(whyNotReadOnly('sh -s', cloudInitScript)).toBeUndefined()
  })
})
