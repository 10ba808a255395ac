import { expect, it } from 'vitest'
import type { CallTool } from '../shared/call-tool.ts'
import { MultipassClient } from './client.ts'

interface Said {
  readonly code?: number
  readonly stdout?: string
  readonly stderr?: string
}

/** Results of `version --format json`, and of `version` alone. */
function client(json: Said, plain: Said = { code: 1 }): MultipassClient {
  const call: CallTool = async (_, { args }) => {
    const { code = 0, stdout = '', stderr = '' } = args.length > 1 ? json : plain
    return { code, stdout: Buffer.from(stdout), stderr }
  }
  return new MultipassClient(undefined, call)
}

it('reads the version of a program that is too old for JSON', async () => {
  const old = { code: 1, stderr: "Unknown option 'format'.\n" }
  expect(await client(old, { stdout: 'multipass  1.8.1\nmultipassd 1.8.1\n' }).version()).toBe('1.8.1')
  expect(await client({ stdout: 'multipass  1.9.2\n' }).version()).toBe('1.9.2')
})

it('reads the version if the service does not answer', async () => {
  // The client ignores that failure (src/client/cli/cmd/version.cpp).
  const mute = { stdout: '{\n    "multipass": "1.16.1"\n}\n' }
  expect(await client(mute).version()).toBe('1.16.1')
})

it('reports the error of a program that prints no version', async () => {
  const broken = { code: 139, stderr: 'snap-confine has elevated permissions\n' }
  await expect(client(broken).version()).rejects.toMatchObject({
    failure: {
      code: 'tool-failed',
      message: 'multipass version failed',
      cause: expect.stringMatching(/^snap-confine/),
    },
  })
  await expect(client({ code: 127 }).version()).rejects.toMatchObject({
    failure: { cause: 'it ended with status 127, without any output' },
  })
  await expect(client({ stdout: '{}' }).version()).rejects.toMatchObject({ failure: { code: 'tool-answer-odd' } })
})
