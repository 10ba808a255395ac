import { stringify } from 'yaml'
import type { BenchHost } from '../bench-host.ts'
import { mountOptions, type Workload } from '../work.ts'
import { type Files, sourceOf } from './files.ts'

export interface AnsibleSpec {
  readonly key: string
  /** Folder of the testbed, also for sockets and temporary files. */
  readonly folder: string
  /** Folder of Mitogen's strategy plug-ins. */
  readonly mitogen: string
  readonly collections: string
}

/**
 * Returns a playbook with Ansible's own modules, and its configurations. They have Ansible's fastest settings: forks
 * for all hosts, no facts, an explicit interpreter, and only the required collection.
 */
export function renderAnsible(work: Workload, hosts: readonly BenchHost[], spec: AnsibleSpec): Files {
  const owned = ({ mode, owner }: { mode: string; owner: string }) => ({ mode, owner, group: owner })
  const tasks = [
    ...(work.packages.length > 0
      ? [{ 'ansible.builtin.apt': { name: work.packages, state: 'present', install_recommends: false } }]
      : []),
    ...work.directories.map(each => ({
      'ansible.builtin.file': { path: each.path, state: 'directory', ...owned(each) },
    })),
    ...work.files.map(each => ({
      'ansible.builtin.copy': { src: sourceOf(each.path), dest: each.path, ...owned(each) },
    })),
    ...work.units.map(name => ({ 'ansible.builtin.systemd_service': { name, enabled: true, state: 'started' } })),
    ...work.sysctls.map(({ key, value, file }) => ({
      'ansible.posix.sysctl': { name: key, value, sysctl_set: true, sysctl_file: `/etc/sysctl.d/${file}.conf` },
    })),
    ...work.mounts.map(each => ({
      'ansible.posix.mount': {
        path: each.path,
        src: each.source,
        fstype: 'tmpfs',
        state: 'mounted',
        opts: mountOptions(each).join(','),
      },
    })),
  ]
  const inventory = hosts.map(({ name, address, user }) => `${name} ansible_host=${address} ansible_user=${user}\n`)
  return {
    'ansible/work.yaml': stringify([{ hosts: 'all', gather_facts: false, become: true, tasks }]),
    'ansible/hosts': inventory.join(''),
    ...Object.fromEntries(work.files.map(({ path, content }) => [`ansible/${sourceOf(path)}`, content])),
    'ansible/pipelined.cfg': ansibleSettings(spec, hosts.length, {}),
    'ansible/free.cfg': ansibleSettings(spec, hosts.length, { strategy: 'free' }),
    'ansible/mitogen.cfg': ansibleSettings(spec, hosts.length, { strategy: 'mitogen_linear' }),
    'ansible/mitogen-free.cfg': ansibleSettings(spec, hosts.length, { strategy: 'mitogen_free' }),
  }
}

export function ansibleSettings(
  { key, folder, collections, mitogen }: AnsibleSpec,
  hosts: number,
  { strategy = 'linear', pollSeconds = 0.001 }: { strategy?: string; pollSeconds?: number },
): string {
  return `[defaults]
inventory = hosts
forks = ${hosts}
gathering = explicit
interpreter_python = /usr/bin/python3
private_key_file = ${key}
host_key_checking = True
local_tmp = ${folder}/ansible-tmp
collections_path = ${collections}
retry_files_enabled = False
deprecation_warnings = False
display_skipped_hosts = False
nocows = True
internal_poll_interval = ${pollSeconds}
strategy = ${strategy}
${strategy.startsWith('mitogen') ? `strategy_plugins = ${mitogen}\n` : ''}
[ssh_connection]
pipelining = True
ssh_args = -F none -o ControlMaster=auto -o ControlPersist=30m -o UserKnownHostsFile=${folder}/home/.ssh/known_hosts
control_path_dir = ${folder}/cp
`
}
