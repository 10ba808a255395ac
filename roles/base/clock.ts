import { defineFact } from '../../engine/play/roles/fact.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import {
  type Absent,
  type AnyResource,
  type Present,
  present,
  type Ref,
  type Resource,
} from '../../engine/resource/resource.ts'
import { installPackages } from '../../engine/resources/apt-packages.ts'
import { neverApplied } from '../../engine/resources/assertion.ts'
import { command } from '../../engine/resources/command.ts'
import { sh } from '../../engine/shell/sh.ts'

/** Shell test for a host of the provider `local`, whose disk has this name on both hypervisors. */
export const isLocalHost = '[ -b /dev/ubda ]'

/** Common time daemons, which one query finds. For any other, timedatectl says whether the clock is synchronised. */
const daemons = ['systemd-timesyncd', 'chrony', 'chronyd', 'ntpsec', 'ntp', 'ntpd', 'ntpd-rs', 'openntpd']

/** Time synchronisation: an existing daemon, the clock of the machine that runs the host, or else systemd-timesyncd. */
export function timeSync(): AnyResource {
  const start = 'systemctl enable --now systemd-timesyncd'
  const id = 'keep the time in step'
  const resource = command({
    id,
    reason: 'any of several daemons will do; containers and local hosts have the clock of their machine',
    done: `${isLocalHost} && exit 0
[ -e /run/systemd/container ] && exit 0
systemctl is-active --quiet ${daemons.join(' ')} && exit 0
[ "$(timedatectl show --property=NTPSynchronized --value 2>/dev/null)" = yes ]`,
    run: start,
  })
  return {
    ...resource,
    apply: async on => {
      const findUnit = 'systemctl cat systemd-timesyncd >/dev/null 2>&1 || echo missing'
      const found = await on.run(findUnit, { what: 'look for systemd-timesyncd' })
      if (found === 'missing') await installPackages(on, ['systemd-timesyncd'])
      await on.run(start, { what: id })
    },
  }
}

/** True for virtual machines that andamio has created on this machine. Their clocks stop during a suspend. */
export const setsClocksFact = defineFact<boolean>('sets clocks')

/** Suspending never puts a host ahead. A lead of more than a time zone means that this machine's clock is wrong. */
const maxSecondsAhead = 24 * 3600
/** Allows for a machine that was suspended for months, but not for a mistyped year. */
const maxSecondsBehind = 200 * 24 * 3600

/**
 * The host's clock must agree with this machine's: otherwise certificates made here would be "not yet valid" there. The
 * duration of the round trip is taken into account. While `timeDaemon`, which synchronises the time, is not active yet,
 * a difference is not an error. With `maySet`, the host's clock is corrected.
 */
export function clockInSync(withinSeconds: number, timeDaemon: Ref, maySet = false): Resource<string> {
  const probe = clockProbe(withinSeconds)
  const isImplausible = (state: string): boolean =>
    Number.parseInt(state, 10) > (state.endsWith('ahead') ? maxSecondsAhead : maxSecondsBehind)
  const canSet = (current: Present<string> | Absent): boolean =>
    maySet && !(current.is === 'present' && isImplausible(current.state))
  return {
    kind: 'assertion',
    id: `clock within ${withinSeconds} s of the operator's`,
    after: [timeDaemon],
    probe,
    health: {
      probe,
      findOutage: (current, host) =>
        current.is === 'absent' || current.state === inSync
          ? undefined
          : { part: `The clock of ${host}`, state: `is ${current.state}`, isHarmless: true },
    },
    diff: current => {
      const before = current.is === 'present' ? current.state : null
      return before === inSync ? [] : [{ attribute: 'clock', before, after: inSync }]
    },
    refuse(current, will) {
      if (will.change(timeDaemon) || canSet(current)) return undefined
      return {
        code: 'clock-differs',
        message: "The host's clock differs from this machine's",
        cause: `It is ${current.is === 'present' ? current.state : 'not known'}; ${withinSeconds} s are allowed.`,
        next: 'Find the wrong clock (date -u on both, timedatectl), correct it, and run again.',
      }
    },
    async apply(on, current) {
      if (!canSet(current)) return neverApplied()
      await on.run(sh`date -s ${`@${Date.now() / 1000}`}`, { what: 'set the clock' })
      // The node controller ignores a lease whose time went back, until the kubelet reports its status again.
      if (current.is === 'present' && current.state.endsWith('ahead'))
        await on.run('! systemctl is-active --quiet kubelet || systemctl restart kubelet', {
          what: 'restart the kubelet',
        })
    },
  }
}

function clockProbe(withinSeconds: number): HostProbe<string> {
  let requestedAt = Date.now()
  return {
    of: 'host',
    keys: [],
    script: () => {
      requestedAt = Date.now()
      return 'date +%s'
    },
    parse: output => {
      const seconds = Number(output)
      if (output === '' || !Number.isInteger(seconds)) throw new Error(`not a time: ${output}`)
      return present(describeSkew(seconds - requestedAt / 1000, seconds - Date.now() / 1000, withinSeconds))
    },
  }
}

const inSync = 'right'

/** The host's clock was read between request and response: only a time outside that interval is a difference. */
function describeSkew(sinceRequest: number, sinceResponse: number, within: number): string {
  // The host reports whole seconds: 12:00:00 means any time up to 12:00:01.
  if (sinceResponse > within) return `${Math.round(sinceResponse)} s ahead`
  if (sinceRequest + 1 < -within) return `${Math.round(-sinceRequest)} s behind`
  return inSync
}
