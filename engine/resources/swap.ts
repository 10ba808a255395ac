import { basename } from 'node:path/posix'
import { present, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare } from './content.ts'

export type SwapState = {
  /** Active swap devices and files. */
  readonly active: readonly string[]
  /** Whether systemd activates its swap units at boot. */
  readonly atBoot: boolean
  /** Enabled services that call `swapon` themselves. Absent if there are none. */
  readonly services?: readonly string[]
}

/**
 * Disables swap, now and at boot. Everything that systemd activates (fstab, partitions, zram-generator) depends on
 * swap.target, which is masked, so that the installer's fstab need not be edited. Packages such as zram-tools and
 * dphys-swapfile have a service that calls `swapon`; such services are disabled, whatever their name is.
 */
export function swapOff(): Resource<SwapState> {
  return {
    kind: 'swap',
    id: 'off',
    probe: { of: 'host', keys: [], script: () => swapScript, parse: output => present(readSwap(output)) },
    diff: current => {
      const { active, atBoot, services = [] } = current.is === 'present' ? current.state : { active: [], atBoot: true }
      return compare({ active: [], atBoot: false, services: [] }, { active, atBoot, services })
    },
    apply: async (on, current) => {
      const services = current.is === 'present' ? (current.state.services ?? []) : []
      const disable = services.length > 0 ? sh`systemctl disable -- ${services}` : ''
      const script = `${disable}\nsystemctl mask swap.target\nswapoff -a`
      await on.run(script, { what: 'switch swap off', timeoutSeconds: 300 })
    },
  }
}

/**
 * A kernel without swap has no /proc/swaps. For services, the unit and the programs that it starts are searched. Starts
 * two programs only, because each takes long on a small host.
 */
const swapScript = String.raw`
if [ -e /proc/swaps ]; then while IFS= read -r line; do echo "$line"; done </proc/swaps || exit; fi
if [ /etc/systemd/system/swap.target -ef /dev/null ]; then echo masked; fi
set -- /etc/systemd/system/*.wants/*.service
if [ -e "$1" ]; then
  started=$(awk 'sub(/^ExecStart[A-Za-z]*=[-@:+!|]*/, "") { print "starts", FILENAME, $1 }' "$@" 2>/dev/null)
  echo "$started"
  for path in $started; do case $path in (/*) set -- "$@" "$path" ;; esac; done
  grep -lIsE '^[^#]*\bswapon\b' -- "$@"
fi
:`

/** Their scripts call `swapon` only on hosts without systemd, and a host needs them for its disks. */
const exemptServices = ['open-iscsi.service']

function readSwap(output: string): SwapState {
  const lines = output.split('\n').filter(line => line !== '' && !line.startsWith('Filename'))
  // A line of /proc/swaps has columns; a line from grep is only a path.
  const callers = new Set(lines.filter(line => /^\/\S*$/.test(line)))
  const started = lines.filter(line => line.startsWith('starts ')).map(line => line.split(' '))
  const services = started
    .flatMap(([, unit = '', program = '']) => (callers.has(unit) || callers.has(program) ? [basename(unit)] : []))
    .filter(name => !exemptServices.includes(name))
  const active = lines.flatMap(line => /^(\/\S*)\s/.exec(line)?.[1] ?? [])
  return {
    active,
    atBoot: !lines.includes('masked'),
    ...(services.length > 0 && { services: [...new Set(services)].sort() }),
  }
}
