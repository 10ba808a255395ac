import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { SettingsOf } from '../../engine/inventory/provider-fields.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import type { InstanceInfo } from './resource-info.ts'

/** When a host shuts itself down, and what happens to it then: hosts with data are only stopped. */
export interface ExpirySpec {
  readonly hours: number
  readonly atEnd: 'terminate' | 'stop'
}

const hour = 3_600_000
const minute = 60_000

/** `since` plus `hours`, rounded up to a minute: ISO 8601. */
export const expiryFrom = (since: number, hours: number): string =>
  new Date(Math.ceil((since + hours * hour) / minute) * minute).toISOString()

/**
 * Whether the expiry must be set again: there is none, less than half of the time is left, or more is left than the
 * inventory allows. So every `up` extends a host's time, and a second `up` right after it changes nothing.
 */
export function needsExpiryUpdate(
  expires: string | undefined,
  atEnd: string | undefined,
  spec: ExpirySpec | undefined,
  now: number,
): boolean {
  if (spec === undefined) return expires !== undefined
  const left = (Date.parse(expires ?? '') - now) / hour
  // An invalid date gives NaN, and every comparison with it is false.
  const fits = left >= spec.hours / 2 && left <= spec.hours + 1
  // The change from stop to terminate is left to `terminatedAtExpiry`.
  return !fits || (atEnd !== spec.atEnd && atEnd !== 'stop')
}

/** Warns which data will be lost, once less than half of the time is left. */
export function warnOfExpiry(
  instances: readonly Pick<InstanceInfo, 'host' | 'state' | 'expires' | 'atEnd'>[],
  lab: LabHosts,
  dataOn: Readonly<Record<string, string>>,
  now: number,
): string | undefined {
  const { hours = Number.POSITIVE_INFINITY } = lab.settings as SettingsOf<'ec2'>
  const due = instances
    .filter(({ state, atEnd }) => state === 'running' && atEnd === 'terminate')
    .map(({ host, expires = '' }) => ({ host, left: Date.parse(expires) - now }))
    .filter(({ left }) => left < (hours / 2) * hour)
  if (due.length === 0) return undefined
  const minutes = Math.max(0, Math.floor(Math.min(...due.map(({ left }) => left)) / minute))
  const time = minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} hours`
  const hosts = due.map(({ host }) => host).sort()
  const data = Object.entries(dataOn).flatMap(([group, what]) => {
    const holders = hosts.filter(host => lab.groups.get(group)?.includes(host))
    return holders.length === 0 ? [] : `Lost with ${holders.join(', ')}: ${what}.`
  })
  return [
    `The lab expires in ${time}: AWS then deletes ${hosts.join(', ')} with their disks.`,
    ...data,
    `To postpone the expiry: ${commandFor(lab, 'up')}`,
    `To keep the data until later: ${commandFor(lab, 'stop')}`,
  ].join('\n')
}

const service = 'andamio-ends.service'
const timer = 'andamio-ends.timer'
/** Logged-in users are warned this long before the shutdown. */
const warningMinutes = 30

/**
 * A systemd timer on the host, so that a forgotten lab shuts itself down. AWS then applies the instance's shutdown
 * behaviour. A timer that expired while the host was off does not fire at boot.
 */
export const expiryTimer = (expires: Late<string>): readonly AnyResource[] => [
  systemdUnit({ name: service, unitFile: expires.map(serviceFile) }),
  systemdUnit({ name: timer, unitFile: expires.map(timerFile), enabled: true, running: true }),
]

export const noExpiryTimer = (): readonly AnyResource[] => [systemdUnitAbsent(timer), systemdUnitAbsent(service)]

/** The same timer for cloud-init, so that a host expires even if no run logs in to it. */
export const expiryTimerUserData = (expires: string) => ({
  write_files: [
    { path: unitPath(service), content: serviceFile(expires), permissions: '0644' },
    { path: unitPath(timer), content: timerFile(expires), permissions: '0644' },
  ],
  runcmd: [['systemctl', 'enable', '--now', timer]],
})

/** Whether a resource belongs to the expiry timer. Without `hours`, a new host certainly has none. */
export const isExpiryTimer = (id: string): boolean => id === service || id === timer

const unitPath = (unit: string): string => `/etc/systemd/system/${unit}`

const toEpochSeconds = (expires: string): number => Math.floor(Date.parse(expires) / 1000)

const serviceFile = (expires: string): string => `[Unit]
Description=End this host when the time of its lab is over

[Service]
Type=oneshot
ExecStart=/bin/sh -c 'if [ $(date +%%s) -ge ${toEpochSeconds(expires)} ]; then systemctl --no-block poweroff; else wall "This host ends itself at ${expires}. Running up again gives it more time."; fi'
`

const timerFile = (expires: string): string => `[Unit]
Description=When the time of this host's lab is over

[Timer]
OnCalendar=${formatCalendar(toEpochSeconds(expires) - warningMinutes * 60)}
OnCalendar=${formatCalendar(toEpochSeconds(expires))}
AccuracySec=1s

[Install]
WantedBy=timers.target
`

/** Formats a date for systemd: `2026-11-21 20:00:00 UTC`. */
const formatCalendar = (at: number): string =>
  `${new Date(at * 1000)
    .toISOString()
    .replace('T', ' ')
    .replace(/\.\d+Z$/, '')} UTC`
