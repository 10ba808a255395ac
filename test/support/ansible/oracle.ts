import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pythonEnvironment } from '../../../engine/play/testing/python.ts'

/** Returns the folder with the programs of ansible-core, and its `python`. */
export const installAnsible = async (): Promise<string> =>
  join(await pythonEnvironment({ name: 'ansible-core', packages: ['ansible-core==2.22.1'] }), 'bin')

type Result = { readonly groups: unknown; readonly hostvars: unknown } | { readonly error: string }

/** Does the same as `ansible-inventory --list` for many files in one process, which takes as long as for one. */
const program = String.raw`
import json, sys, datetime
from ansible.parsing.dataloader import DataLoader
from ansible.inventory.manager import InventoryManager
from ansible.vars.manager import VariableManager
from ansible import constants as C
from ansible.utils.display import Display
Display().warning = lambda *a, **k: None
C.config._plugins  # loads the settings
def plain(v):
    if isinstance(v, dict): return {str(k): plain(x) for k, x in v.items()}
    if isinstance(v, (list, tuple, set)): return [plain(x) for x in v]
    if isinstance(v, (datetime.date, datetime.datetime)): return v.isoformat()
    if isinstance(v, bool) or v is None: return v
    if isinstance(v, int): return int(v)
    if isinstance(v, float): return float(v)
    return str(v)
skip = {'inventory_file', 'inventory_dir', 'groups', 'group_names', 'inventory_hostname', 'inventory_hostname_short',
        'omit', 'playbook_dir', 'ansible_playbook_python', 'ansible_version', 'ansible_facts', 'ansible_config_file',
        'environment', 'ansible_group_priority'}
for line in sys.stdin:
    file = line.rstrip('\n')
    try:
        loader = DataLoader()
        inventory = InventoryManager(loader=loader, sources=[file])
        variables = VariableManager(loader=loader, inventory=inventory)
        groups = {}
        for name, group in inventory.groups.items():
            hosts = [h.name for h in group.hosts] if name != 'all' else []
            children = sorted(g.name for g in group.child_groups)
            if name == 'all' and 'ungrouped' not in children: children = sorted(children + ['ungrouped'])
            shown = {**({'hosts': hosts} if hosts else {}), **({'children': children} if children else {})}
            if shown: groups[name] = shown
        hostvars = {}
        for host in inventory.hosts.values():
            found = {k: plain(v) for k, v in variables.get_vars(host=host, include_hostvars=False, stage='all').items() if k not in skip}
            if found: hostvars[host.name] = found
        print(json.dumps({'groups': groups, 'hostvars': hostvars}), flush=True)
    except Exception as error:
        print(json.dumps({'error': str(error)[:300]}), flush=True)
`

/** Returns the result of Ansible for each file or folder. An unreadable file is an error, also in a folder. */
export async function oracle(python: string, files: readonly string[]): Promise<readonly (Result | undefined)[]> {
  const env = { ...process.env, ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED: '1', ANSIBLE_LOCALHOST_WARNING: '0' }
  const child = spawn(python, ['-c', program], { env, stdio: ['pipe', 'pipe', 'pipe'], timeout: 480_000 })
  child.stdin.end(files.join('\n'))
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  const lines = stdout.split('\n').filter(line => line.startsWith('{'))
  if (lines.length !== files.length)
    throw new Error(`Ansible answered for ${lines.length} of ${files.length} files:\n${stderr}`)
  return lines.map(line => JSON.parse(line) as Result)
}
