import type { Json } from '../report/events.ts'
import { type Eventual, Late } from '../resource/late.ts'
import { type Absent, absent, type Present, present, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare } from './content.ts'
import { file } from './file.ts'
import { partBlocker, partChanges, partText, partWarnings, rootFile, withFile } from './file-part.ts'
import { checkName } from './names.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'

export type HostnameState = { readonly live: string; readonly file: PathState | null }

/** `hostname` and `hostsEntries` share this script, so that their probes are merged and start fewer processes. */
const namesScript = (paths: readonly string[]): string => `${heading('live')}
read -r name </proc/sys/kernel/hostname; echo "$name"
${heading('files')}${pathScript(paths)}
${heading('cloud-init')}${managedScript}`

/**
 * The current host name, and the one at boot in /etc/hostname. Declare its entry in /etc/hosts before it, because sudo
 * resolves the name.
 */
export function hostname(name: string): Resource<HostnameState> {
  checkName('host name', name, /^(?=.{1,63}$)[a-z0-9]+(-+[a-z0-9]+)*(\.[a-z0-9]+(-+[a-z0-9]+)*)*$/)
  const file = rootFile('/etc/hostname', `${name}\n`)
  return {
    kind: 'hostname',
    id: 'hostname',
    probe: {
      of: 'host',
      merge: 'hostname',
      keys: [file.path],
      script: namesScript,
      parse: output => present({ live: section(output, 'live'), file: readPath(section(output, 'files'), file.path) }),
    },
    diff: current => [
      ...compare({ live: name }, current.is === 'present' ? { live: current.state.live } : {}),
      ...partChanges('at boot', file, current.is === 'present' ? current.state.file : null),
    ],
    refuse: partBlocker(file),
    warnings: partWarnings(file),
    texts: current => [partText('at boot', file, current.is === 'present' ? current.state.file : null)],
    apply: async (on, current) => {
      const found = current.is === 'present' ? current.state.file : null
      // In containers /proc/sys is read-only, and only the system call may set the name.
      const script = sh`read -r live </proc/sys/kernel/hostname
[ "$live" = ${name} ] || hostname ${name}`
      await on.run(script, { what: `set the hostname to ${name}`, ...withFile(file, found) })
    },
  }
}

export type HostsEntry = { readonly address: string; readonly names: readonly string[] } & Json

const path = '/etc/hosts'

/** `rewritten`: cloud-init writes the file again at boot. */
type HostsState = PathState & { readonly rewritten?: true }

/** The complete /etc/hosts, now and after a boot: localhost, then the entries in their order. */
export function hostsEntries(entries: Eventual<readonly HostsEntry[]>): Resource<PathState> {
  const content = entries instanceof Late ? entries.map(render) : render(entries)
  const hosts = file({ path, content })
  const isRewritten = (current: Present<HostsState> | Absent) =>
    current.is === 'present' && current.state.rewritten === true
  return {
    ...hosts,
    probe: {
      of: 'host',
      merge: 'hostname',
      keys: [path],
      script: namesScript,
      parse: output => {
        const found = readPath(section(output, 'files'), path)
        if (!found) return absent
        return present(isManaged(section(output, 'cloud-init')) ? { ...found, rewritten: true } : found)
      },
    },
    diff: (current, will) => [
      ...hosts.diff(current, will),
      ...(isRewritten(current) ? [{ attribute: 'at boot', before: 'written by cloud-init', after: 'kept' }] : []),
    ],
    puts: current => (isRewritten(current) ? undefined : hosts.puts?.(current)),
    apply: async (on, current) => {
      if (isRewritten(current))
        await on.upload({ path: cloudConfig, content: 'manage_etc_hosts: false\n', mode: '0644', owner: 'root:root' })
      if (hosts.diff(current, { change: () => false }).length > 0) await hosts.apply(on, current)
    },
  }
}

const head = `127.0.0.1 localhost
::1 localhost ip6-localhost ip6-loopback
ff02::1 ip6-allnodes
ff02::2 ip6-allrouters
`

function render(entries: readonly HostsEntry[]): string {
  const lines = entries.map(({ address, names }) => {
    checkName('address', address, /^[0-9a-fA-F.:]+$/)
    for (const name of names) checkName('host name', name, /^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$/)
    return `${address} ${names.join(' ')}\n`
  })
  return head + lines.join('')
}

/**
 * On many images, cloud-init writes /etc/hosts from a template at each boot. This file, which is read later, disables
 * that. User data with the same setting takes precedence, and is not changed.
 */
const cloudConfig = '/etc/cloud/cloud.cfg.d/99-hosts-file.cfg'

const managedScript = `
[ ! -d /etc/cloud ] || [ -e /etc/cloud/cloud-init.disabled ] ||
  grep -hsE '^manage_etc_hosts:' /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg
:`

const isManaged = (output: string): boolean => {
  const last = output.split('\n').findLast(line => line !== '') ?? ''
  return !/^(manage_etc_hosts:\s*["']?(false|no|off|0)?["']?\s*(#.*)?)?$/i.test(last)
}
