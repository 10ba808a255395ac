import { stringify } from 'yaml'
import type { SshEndpoint } from '../../../engine/connection/connection.ts'
import { optionArguments, renderSshConfig } from '../../../engine/connection/ssh-options.ts'
import { AndamioError, exitCode } from '../../../engine/errors.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { quote } from '../../../engine/shell/quote.ts'

type Endpoints = ReadonlyMap<string, SshEndpoint>

/** Prints an ssh_config, or an Ansible inventory, for the hosts that are running. It logs in to none of them. */
export function sshConfig({ ansible = false }: { readonly ansible?: boolean } = {}): Step {
  return defineStep({
    title: 'Print the settings for SSH',
    async perform(run: Run): Promise<void> {
      const endpoints = new Map<string, SshEndpoint>()
      const leftOut: string[] = []
      for (const { name } of run.lab.hosts) {
        const found = run.hosts.found.get(name)
        if (found?.is === 'running') endpoints.set(name, found.endpoint)
        else leftOut.push(name)
      }
      if (endpoints.size === 0)
        throw new AndamioError(
          {
            code: 'host-not-running',
            message: `No host of the ${labelLab(run.lab.name)} is running`,
            next: adviseUp(run, 'Start it'),
          },
          exitCode.unreachable,
        )
      if (leftOut.length > 0) process.stderr.write(`Skipped hosts that are not running: ${leftOut.join(', ')}\n`)
      const heading = `# The hosts of the lab ${run.lab.name}. Print this again when their addresses change.\n`
      const text =
        heading + (ansible ? ansibleInventory(run.lab.groups, endpoints) : renderSshConfig(endpoints, run.lab.name))
      await new Promise(resolve => process.stdout.write(text, resolve))
    },
  })
}

function ansibleInventory(groups: Run['lab']['groups'], endpoints: Endpoints): string {
  const hosts = [...endpoints].map(([host, endpoint]) => [
    host,
    {
      ansible_host: endpoint.address,
      ansible_port: endpoint.port,
      ansible_user: endpoint.user,
      ansible_ssh_common_args: optionArguments(endpoint).map(quote).join(' '),
    },
  ])
  const children = [...groups]
    .filter(([group]) => group !== 'all')
    .map(([group, members]) => [
      // Ansible warns of hyphens in the names of groups.
      group.replaceAll('-', '_'),
      { hosts: Object.fromEntries(members.filter(host => endpoints.has(host)).map(host => [host, null])) },
    ])
  const all = {
    // Otherwise `host_key_checking = False` in an ansible.cfg would override our options.
    vars: { ansible_ssh_host_key_checking: true },
    hosts: Object.fromEntries(hosts),
    children: Object.fromEntries(children),
  }
  return stringify({ all }, { schema: 'yaml-1.1', lineWidth: 0, nullStr: '' })
}
