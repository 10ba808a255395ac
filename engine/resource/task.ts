import type { Change } from '../report/events.ts'
import type { ApiTarget } from './probe.ts'
import { present, type Ref, type Resource } from './resource.ts'

/** Work to do once per run, whatever the target's state. It is a resource, so check mode only reports it. */
export function task<W>(
  { kind, id }: Ref,
  target: ApiTarget<unknown, W>,
  changes: readonly Change[],
  perform: (on: W) => Promise<unknown>,
): Resource<boolean, W> {
  let isDone = false
  return {
    kind,
    id,
    probe: { of: 'api', target, read: async () => present(isDone) },
    diff: current => (current.is === 'present' && current.state ? [] : changes),
    async apply(on) {
      await perform(on)
      isDone = true
    },
  }
}
