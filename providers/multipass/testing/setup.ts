import { join } from 'node:path'
import { beforeEach } from 'vitest'
import type { Emit } from '../../../engine/report/events.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import type { CallTool } from '../../shared/call-tool.ts'
import { createTestContext } from '../../testing/context.ts'
import { MultipassClient } from '../client.ts'
import { recordedName } from '../instances.ts'
import { multipassProvider } from '../provider.ts'
import { FakeMultipass, type FakeMultipassState, type Guest } from './fake-multipass.ts'

export const size = { memory: '2G', cpus: 2 }

/** An instance that starts running and then gets its addresses, one step per poll. */
export const gradualLaunch = () => ({ guest: { later: [{ state: 'Running' }, { ipv4: ['192.0.2.7', '10.244.0.1'] }] } })

/** Gives each test in a file a Multipass without instances, and an empty lab `test`. */
export function useFakeMultipass() {
  const state = join(useEmptyFolder(), 'state')
  let standIn: FakeMultipass
  const simulate = (instances: Record<string, Guest>, launch?: FakeMultipassState['launch']): void => {
    const backend = { boot: async () => '192.0.2.99', remove: async () => undefined }
    standIn = new FakeMultipass({ version: '1.17.0+mac', instances, ...(launch ? { launch } : {}) }, backend)
  }
  beforeEach(() => simulate({}))

  const call: CallTool = async (_, { args, stdin }) => {
    const { code, stdout, stderr } = await standIn.answer(args, stdin)
    return { code, stdout: Buffer.from(stdout), stderr }
  }
  return {
    simulate,
    call,
    provider: (
      hosts: Readonly<Record<string, object>> = { cp: size },
      settings = {},
      emit: Emit = () => undefined,
      polling = { limit: 5, every: 0.01 },
    ) =>
      multipassProvider(
        { ...createTestContext('multipass', hosts, settings, state), emit },
        { client: new MultipassClient(undefined, call), polling },
      ),
    calls: (prefix: string) => standIn.calls.filter(call => call.startsWith(prefix)),
    /** Expected name of one of our instances. */
    instanceNameOf: (host: string) => recordedName(labLayout(state).host(host)) ?? 'none',
    state,
    get standIn() {
      return standIn
    },
  }
}
