/** Random logins: the ssh command that Ansible would run for a host, and how ssh interprets it. */
import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import { type Login, loginFrom } from '../../../lab/commands/import-ansible/login.ts'

const run = promisify(execFile)
type Vars = Readonly<Record<string, string>>

/** Returns random variables of hosts, with key files in a folder, because ssh ignores a missing key file. */
export async function randomLogins(folder: string, count: number, seed: number): Promise<readonly Vars[]> {
  await mkdir(folder, { recursive: true })
  const [one, two, three, spaced] = ['one', 'two', 'three', 'with space'].map(name => join(folder, name)) as [
    ...[string, string, string, string],
  ]
  await Promise.all([one, two, three, spaced].map(file => writeFile(file, '')))
  const vars = fc.record(
    {
      ansible_host: fc.constantFrom('192.0.2.1', 'ann@192.0.2.2', 'h.example', 'ssh://bob@h2.example:2200'),
      ansible_ssh_host: fc.constantFrom('192.0.2.9', 'kim@h9.example'),
      ansible_port: fc.constantFrom('2201', '22'),
      ansible_ssh_port: fc.constant('2202'),
      ansible_user: fc.constant('one'),
      ansible_ssh_user: fc.constant('two'),
      ansible_private_key_file: fc.constantFrom(one, spaced),
      ansible_ssh_private_key_file: fc.constant(two),
      ansible_ssh_args: fc.constantFrom(
        ...[
          '-C',
          '-l argument',
          '-o User=option',
          '-p 2300',
          `-o Port=2301 -i ${three}`,
          '-oUser=tight',
          '-vl cluster',
        ],
      ),
      ansible_ssh_common_args: fc.constantFrom(
        ...['-J a@one:2,two', '-o ProxyJump=three', '-o ProxyJump=none', '-o ProxyCommand=none', `-i ${three} -p 2400`],
        ...['-o User=common', '-o ProxyCommand="ssh -W %h:%p -q bob@gateway"', `-o IdentityFile=${three}`],
      ),
      ansible_ssh_extra_args: fc.constantFrom(
        '-o Port=2500',
        '-o ProxyJump=extra',
        '-l extra',
        '-4 -o Compression=yes',
      ),
    },
    { requiredKeys: [] },
  )
  return fc.sample(vars, { numRuns: count, seed })
}

/** Lets Ansible's connection plugin build the command line. */
const program = `
import json, sys
from ansible.plugins.loader import connection_loader, init_plugin_loader
from ansible.playbook.play_context import PlayContext
init_plugin_loader()
for variables in json.loads(sys.argv[1]):
    connection = connection_loader.get('ssh', PlayContext(), '/dev/null')
    connection.set_options(var_options={**variables, 'inventory_hostname': 'name.example'})
    connection.host = connection.get_option('host')
    print(json.dumps([word.decode() for word in connection._build_command('ssh', 'ssh', connection.host)]))
`

/** Returns the login of each host from Ansible's ssh command, as `ssh -G` reports it without any configuration. */
export async function loginsOfAnsible(python: string, all: readonly Vars[]): Promise<readonly Login[]> {
  const { stdout } = await run(python, ['-c', program, JSON.stringify(all)], { maxBuffer: 2 ** 26 })
  const logins: Login[] = []
  for (const line of stdout.trim().split('\n')) {
    const [, ...args] = JSON.parse(line) as string[]
    const output = (await run('ssh', ['-G', '-F', '/dev/null', ...args])).stdout
    const value = (key: string) => new RegExp(`^${key} (.+)$`, 'm').exec(output)?.[1]
    const jump = value('proxyjump') ?? /(\S+)$/.exec(value('proxycommand') ?? '')?.[1] ?? 'none'
    logins.push(
      plain({
        address: value('hostname') ?? '',
        user: value('user') ?? '',
        port: Number(value('port')),
        key: value('identityfile') ?? '',
        jump: jump === 'none' ? [] : jump.split(','),
      }),
    )
  }
  return logins
}

/** Returns the same from the import, with ssh's defaults. */
export function loginsOfImport(all: readonly Vars[], defaults: Login): readonly Login[] {
  const context = { name: 'name.example', inventoryFolder: '.', path: (path: string) => path }
  return all.map(one => {
    const vars = new Map(Object.entries(one).map(([name, value]) => [name, { value, place: 'test' }]))
    return plain({ jump: [], ...defaults, ...loginFrom(vars, context).login })
  })
}

const plain = ({ address = '', user = '', port = 22, key = '', jump = [] }: Login): Login => ({
  address,
  user,
  port,
  key,
  jump,
})
