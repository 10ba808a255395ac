import { readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { decodeTextFile, displayPath } from '../../../engine/state/text-file.ts'
import type { AnsibleVars } from './model.ts'

/**
 * Ansible's settings for logins (`plugins/connection/ssh.py`, `config/base.yml`), each with the inventory variable
 * that overrides it.
 */
const loginSettings = [
  { variable: 'ansible_user', env: 'ANSIBLE_REMOTE_USER', section: 'defaults', key: 'remote_user' },
  { variable: 'ansible_port', env: 'ANSIBLE_REMOTE_PORT', section: 'defaults', key: 'remote_port' },
  {
    variable: 'ansible_private_key_file',
    env: 'ANSIBLE_PRIVATE_KEY_FILE',
    section: 'defaults',
    key: 'private_key_file',
  },
  { variable: 'ansible_connection', env: 'ANSIBLE_TRANSPORT', section: 'defaults', key: 'transport' },
  { variable: 'ansible_ssh_args', env: 'ANSIBLE_SSH_ARGS', section: 'ssh_connection', key: 'ssh_args' },
  {
    variable: 'ansible_ssh_common_args',
    env: 'ANSIBLE_SSH_COMMON_ARGS',
    section: 'ssh_connection',
    key: 'ssh_common_args',
  },
  {
    variable: 'ansible_ssh_extra_args',
    env: 'ANSIBLE_SSH_EXTRA_ARGS',
    section: 'ssh_connection',
    key: 'ssh_extra_args',
  },
] as const

export interface AnsibleSettings {
  /** Defaults for all hosts, as variables. */
  readonly vars: AnsibleVars
  /** Where the defaults come from, for messages. */
  readonly from: readonly string[]
  /** Folder in which Ansible is run, to which paths in variables are relative. */
  readonly folder: string
}

interface Environment {
  readonly cwd: string
  readonly env: Readonly<NodeJS.ProcessEnv>
}

/**
 * Reads login settings from outside the inventory: environment variables, then `ansible.cfg`. Ansible reads the file in
 * the folder in which it is run, usually the project's. The import may run elsewhere, so the folders from the inventory
 * upwards are searched as well.
 */
export function readSettings(inventories: readonly string[], { cwd, env }: Environment): AnsibleSettings {
  const file = configFile(inventories, cwd, env)
  const config = file === undefined ? new Map<string, string>() : readConfig(decodeTextFile(readFileSync(file)))
  const vars: AnsibleVars = new Map()
  const from = new Map<string, string[]>()
  const project = file !== undefined && !isGlobalConfig(file) ? dirname(file) : cwd
  for (const { variable, env: name, section, key } of loginSettings) {
    const [place, base] = env[name] ? [name, cwd] : [displayPath(`${file}`, cwd), dirname(`${file}`)]
    const value = env[name] || config.get(`${section}.${key}`)
    if (!value) continue
    vars.set(variable, { value: key === 'private_key_file' ? expandVariables(value, env) : value, place, base })
    from.set(place, [...(from.get(place) ?? []), ...(env[name] ? [] : [key])])
  }
  return {
    vars,
    from: [...from].map(([place, keys]) => (keys.length > 0 ? `${place} (${keys.join(', ')})` : place)),
    folder: project,
  }
}

function configFile(inventories: readonly string[], cwd: string, env: NodeJS.ProcessEnv): string | undefined {
  const given = env.ANSIBLE_CONFIG ? resolve(cwd, env.ANSIBLE_CONFIG) : undefined
  const folders = [cwd, ...inventories.flatMap(path => foldersAbove(resolve(cwd, path)))]
  const candidates = [
    ...(given === undefined ? [] : [given, join(given, 'ansible.cfg')]),
    ...folders.filter(folder => !isWorldWritable(folder)).map(folder => join(folder, 'ansible.cfg')),
    ...globalConfigFiles(),
  ]
  return candidates.find(path => statSync(path, { throwIfNoEntry: false })?.isFile())
}

const globalConfigFiles = (): readonly string[] => [join(homedir(), '.ansible.cfg'), '/etc/ansible/ansible.cfg']
const isGlobalConfig = (file: string): boolean => globalConfigFiles().includes(file)

/** Returns the inventory's folder and its parents, up to the root of the repository. */
function foldersAbove(path: string): readonly string[] {
  const folders: string[] = []
  const first = statSync(path).isDirectory() ? path : dirname(path)
  for (let folder = first; folder !== dirname(folder) && folder !== homedir(); folder = dirname(folder)) {
    folders.push(folder)
    if (statSync(join(folder, '.git'), { throwIfNoEntry: false })) break
  }
  return folders
}

/** Ansible ignores an `ansible.cfg` in a folder that everyone may write to. */
const isWorldWritable = (folder: string): boolean =>
  ((statSync(folder, { throwIfNoEntry: false })?.mode ?? 0) & 0o002) !== 0

/** Returns `SECTION.KEY` and value, as Python's configparser reads them, with `;` for comments after a value. */
function readConfig(text: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>()
  let [section, last] = ['', '']
  for (const line of text.split('\n')) {
    const [, header] = /^\[([^\]]+)\]/.exec(line) ?? []
    const [, key = '', value = ''] = /^([^\s#;[=:][^=:]*?)\s*[=:]\s*(.*)$/.exec(line) ?? []
    const plain = (part: string) => part.replace(/(^|\s);.*$/, '').trim()
    if (header !== undefined) [section, last] = [header, '']
    else if (/^\s*([#;].*)?$/.test(line)) continue
    else if (/^\s/.test(line) && last !== '') found.set(last, `${found.get(last)} ${plain(line)}`.trim())
    else if (key !== '') {
      last = `${section}.${key.toLowerCase()}`
      found.set(last, plain(value))
    }
  }
  return found
}

const expandVariables = (text: string, env: NodeJS.ProcessEnv): string =>
  text.replace(/\$(?:\{(\w+)\}|(\w+))/g, (written, braced, bare) => env[braced ?? bare] ?? written)
