import type { BenchHost } from '../bench-host.ts'
import { mountOptions, type Workload } from '../work.ts'
import { type Files, sourceOf, toLiteral } from './files.ts'
import { fstabLine } from './shell.ts'

/**
 * Returns a deploy with pyinfra's operations. By default, pyinfra reads each fact once per run, one path at a time, and
 * processes all hosts in parallel.
 */
export function renderPyinfra(work: Workload, hosts: readonly BenchHost[], { key, folder }: PyinfraSpec): Files {
  const owned = ({ mode, owner }: { mode: string; owner: string }) =>
    `user=${toLiteral(owner)}, group=${toLiteral(owner)}, mode=${toLiteral(mode.slice(1))}`
  const operations = [
    ...(work.packages.length > 0 ? [`apt.packages(packages=${toLiteral(work.packages)}, no_recommends=True)`] : []),
    ...work.directories.map(each => `files.directory(path=${toLiteral(each.path)}, ${owned(each)})`),
    ...work.files.map(
      each => `files.put(src=${toLiteral(sourceOf(each.path))}, dest=${toLiteral(each.path)}, ${owned(each)})`,
    ),
    ...work.units.map(name => `systemd.service(service=${toLiteral(name)}, running=True, enabled=True)`),
    ...work.sysctls.map(
      ({ key, value, file }) =>
        `server.sysctl(key=${toLiteral(key)}, value=${value}, persist=True, persist_file="/etc/sysctl.d/${file}.conf")`,
    ),
    // pyinfra's guide recommends fstab for mounts at boot.
    ...work.mounts.flatMap(each => [
      `server.mount(path=${toLiteral(each.path)}, device=${toLiteral(each.source)}, fs_type="tmpfs", options=${toLiteral(mountOptions(each))})`,
      `files.line(path="/etc/fstab", line=${toLiteral(fstabLine(each))})`,
    ]),
  ]
  const data = ({ address, user }: BenchHost): string =>
    `(${toLiteral(address)}, {"ssh_user": ${toLiteral(user)}, "ssh_key": ${toLiteral(key)}, "ssh_look_for_keys": False, ` +
    `"ssh_allow_agent": False, "ssh_known_hosts_file": ${toLiteral(`${folder}/home/.ssh/known_hosts`)}, ` +
    '"ssh_strict_host_key_checking": "yes"})'
  return {
    'pyinfra/inventory.py': `work = [\n${hosts.map(host => `    ${data(host)},\n`).join('')}]\n`,
    'pyinfra/deploy.py': `from pyinfra.operations import apt, files, server, systemd\n\n${operations.join('\n')}\n`,
    ...Object.fromEntries(work.files.map(({ path, content }) => [`pyinfra/${sourceOf(path)}`, content])),
  }
}

export interface PyinfraSpec {
  readonly key: string
  readonly folder: string
}
