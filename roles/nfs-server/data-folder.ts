import type { Health } from '../../engine/resource/health.ts'
import { type AnyResource, absent, present } from '../../engine/resource/resource.ts'
import { directory } from '../../engine/resources/directory.ts'
import { sh } from '../../engine/shell/sh.ts'

/** A folder in which pods write as `uid`. Their readiness probes only read, so `status` checks the permissions. */
export function dataFolder(path: string, uid: number): AnyResource {
  const health: Health<string> = {
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`if [ -d ${path} ]; then stat -Lc '%u %g %a' -- ${path}; fi`,
      parse: output => (output === '' ? absent : present(output)),
    },
    findOutage(current, host) {
      const part = `The folder ${path} on ${host}`
      if (current.is === 'absent') return { part, state: 'does not exist' }
      const [owner, group, mode = ''] = current.state.split(' ')
      const digit = mode.at(Number(owner) === uid ? -3 : Number(group) === uid ? -2 : -1)
      if (digit === '7' || uid === 0) return undefined
      return {
        part,
        state: `has mode ${mode} and owner ${owner}:${group}: pods need to read and write it as user ${uid}`,
      }
    },
  }
  return { ...directory({ path, owner: uid, mode: '0770' }), health }
}
