import { isIPv4 } from 'node:net'
import { resolve } from 'node:path'
import { readJump, readProxyCommand } from '../../../engine/connection/ssh-jump.ts'
import type { Json } from '../../../engine/report/events.ts'
import { type AnsibleVars, splitWords } from './model.ts'

/** Login settings of a host, in the fields of an andamio inventory. */
export interface Login {
  address?: string
  internal?: string
  port?: number
  user?: string
  key?: string
  jump?: readonly string[]
}

export interface ParsedLogin {
  readonly login: Login
  /** Configuration file of ssh, if it is not ~/.ssh/config. */
  readonly sshConfig?: string
  /** Settings that are not converted, with the reason. Contains no secrets. */
  readonly notes: readonly string[]
  /** Reason why the host is not reached by SSH. */
  readonly unsupportedReason?: string
  /** Variables that were converted, so that they are not listed as lost. */
  readonly used: readonly string[]
}

export interface HostContext {
  /** The name in Ansible's inventory. */
  readonly name: string
  /** Folder of the inventory file that lists the host. */
  readonly inventoryFolder: string
  /**
   * Converts a path for the new inventory; a relative one starts at `base`, or at the folder in which Ansible is run.
   */
  readonly path: (path: string, base?: string) => string
}

/** If two variables set one field, the first wins, as in Ansible (`plugins/connection/ssh.py`). */
const variableNames = {
  address: ['ansible_ssh_host', 'ansible_host'],
  port: ['ansible_ssh_port', 'ansible_port'],
  user: ['ansible_ssh_user', 'ansible_user'],
  key: ['ansible_ssh_private_key_file', 'ansible_private_key_file'],
  /** From Kubespray: the address that services listen at, and the one that other nodes use. */
  internal: ['ip', 'access_ip'],
} as const
const ssh = /^(ssh|smart|paramiko|paramiko_ssh|ansible\.builtin\.(ssh|paramiko_ssh))$/
const truthy = /^(yes|true|1|on)$/i

/** Variables for Ansible's connections; all others are for its playbooks. */
export const isConnectionVariable = (name: string): boolean => /^ansible_/.test(name)

/** Converts Ansible's connection variables. */
export function loginFrom(vars: AnsibleVars, context: HostContext): ParsedLogin {
  const notes: string[] = []
  const text = (name: string): string | undefined => {
    const found = vars.get(name)
    if (found?.vaulted) notes.push(`${name}: it is encrypted`)
    const value = found?.value
    if (value === undefined || value === null || value === '' || typeof value === 'object') return undefined
    const filled = expandTemplate(String(value), vars, context)
    if (filled === undefined) notes.push(`${name}: only Ansible can render its template`)
    return filled
  }
  const first = (field: keyof typeof variableNames) => {
    for (const name of variableNames[field]) {
      const value = text(name)
      if (value !== undefined) return { name, value }
    }
    return undefined
  }
  const connection = text('ansible_connection') ?? 'ssh'
  const read: Arguments = { login: {}, notes, path: context.path }
  // ssh uses the first value that it is given, and Ansible passes `ssh_args` first, then its own options.
  readArguments('ansible_ssh_args', text('ansible_ssh_args'), read)
  const { login } = read
  const [port, user, key] = [first('port'), first('user'), first('key')]
  if (port && !isPort(port.value)) notes.push(`ansible_port: ${port.value} is not a port`)
  else if (port) login.port ??= Number(port.value)
  if (user) login.user ??= user.value
  if (key) login.key ??= context.path(key.value, vars.get(key.name)?.base)
  for (const name of ['ansible_ssh_common_args', 'ansible_ssh_extra_args']) readArguments(name, text(name), read)
  const { address, ...destination } = readDestination(first('address')?.value ?? context.name)
  if (destination.user !== undefined) login.user ??= destination.user
  if (destination.port !== undefined) login.port ??= destination.port

  const internal = first('internal')?.value
  const hasInternalAddress = internal !== undefined && isIPv4(internal)
  const { user: loginUser, ...rest } = login
  for (const [name, { value }] of vars) if (isConnectionVariable(name)) noteUnconverted(name, value, notes)
  return {
    login: {
      address,
      ...(hasInternalAddress && internal !== address ? { internal } : {}),
      ...(loginUser === undefined ? {} : { user: loginUser }),
      ...rest,
    },
    ...(read.sshConfig === undefined ? {} : { sshConfig: read.sshConfig }),
    notes: [...new Set(notes)],
    used: hasInternalAddress ? variableNames.internal : [],
    ...(ssh.test(connection) ? {} : { unsupportedReason: describeUnsupported(connection) }),
  }
}

/** Replaces `{{ NAME }}` in a text; undefined if a template contains more than a variable's name. */
function expandTemplate(text: string, vars: AnsibleVars, context: HostContext, depth = 0): string | undefined {
  const magic: Readonly<Record<string, string>> = {
    inventory_hostname: context.name,
    inventory_hostname_short: context.name.split('.')[0] ?? '',
    inventory_dir: resolve(context.inventoryFolder),
  }
  const filled = text.replace(/\{\{\s*(\w+)\s*\}\}/g, (template, name: string) => {
    const { value, vaulted } = vars.get(name) ?? { value: magic[name] }
    if (value === undefined || value === null || typeof value === 'object' || vaulted || depth > 9) return template
    return expandTemplate(String(value), vars, context, depth + 1) ?? template
  })
  return /\{[{%]/.test(filled) ? undefined : filled
}

/**
 * Parses `[user@]host`, `[2001:db8::1]` and `ssh://[user@]host[:port]`, which ssh accepts as a host name from Ansible.
 */
function readDestination(text: string): { address: string; user?: string; port?: number } {
  const uri = /^ssh:\/\//i.test(text) ? readJump(text) : undefined
  if (uri) return uri
  const at = text.lastIndexOf('@')
  const address = text.slice(at + 1).replace(/^\[([\da-fA-F:.]+)\]$/, '$1')
  return at > 0 ? { address, user: text.slice(0, at) } : { address }
}

const isPort = (text: string): boolean => /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65535

const describeUnsupported = (connection: string): string =>
  /(^|\.)local$/.test(connection)
    ? 'ansible_connection=local: it is the machine that runs Ansible'
    : `ansible_connection=${connection}: it is not reached by SSH`

/** Result of parsing arguments for ssh; fields that are already set are kept. */
interface Arguments {
  readonly login: Login
  readonly notes: string[]
  readonly path: HostContext['path']
  sshConfig?: string
}

/** Options of ssh with an argument, in the same word or in the next one (`ssh.c`). */
const withArgument = /[BbcDEeFIiJLlmOopPQRSWw]/
/** Options that change neither the host nor the login. */
const withoutEffect = /[46ACaKkMNnqTtvXxYy]/

function readArguments(name: string, text: string | undefined, into: Arguments): void {
  if (text === undefined) return
  const words = [...(splitWords(text, false) ?? [])]
  if (words.length === 0) into.notes.push(`${name}: its quotes do not match`)
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const letters = /^-(.+)$/s.exec(word)?.[1] ?? ''
    if (letters === '') into.notes.push(`${name}: an argument is not an ssh option`)
    for (const [at, letter] of [...letters].entries()) {
      if (withArgument.test(letter)) {
        takeOption(name, letter, letters.slice(at + 1) || (words.shift() ?? ''), into)
        break
      }
      if (!withoutEffect.test(letter)) into.notes.push(`${name}: -${letter}: this option of ssh is not supported`)
    }
  }
}

function takeOption(name: string, letter: string, value: string, into: Arguments): void {
  const { login, notes, path } = into
  if (letter === 'J') takeJump(name, value, login, notes)
  else if (letter === 'o') readOption(name, value, into)
  else if (letter === 'i') login.key ??= path(value)
  else if (letter === 'l') login.user ??= value
  else if (letter === 'p') login.port ??= Number(value) || 22
  else if (letter === 'F') into.sshConfig ??= value === 'none' ? value : path(value)
  else notes.push(`${name}: -${letter}: this option of ssh is not supported`)
}

function readOption(name: string, option: string, { login, notes, path }: Arguments): void {
  const [, keyword = '', value = ''] = /^\s*([A-Za-z]+)(?:\s*=\s*|\s+)(.*)$/s.exec(option) ?? []
  const lower = keyword.toLowerCase()
  if (lower === 'proxyjump') takeJump(name, value, login, notes)
  else if (lower === 'proxycommand') {
    const command = value.replace(/^(["'])(.*)\1$/s, '$2')
    const proxy = command === 'none' ? { jump: command, keys: [] } : readProxyCommand(splitWords(command, false) ?? [])
    if (proxy === undefined)
      notes.push(`${name}: ProxyCommand: commands are not supported here; list the jump hosts under jump`)
    else takeJump(name, proxy.jump, login, notes)
    if (proxy?.port !== undefined) login.port = proxy.port
    for (const key of proxy?.keys ?? [])
      notes.push(`${name}: ProxyCommand: -i ${key}: set it as IdentityFile of the jump host in ~/.ssh/config`)
  } else if (lower === 'user') login.user ??= value
  else if (lower === 'port') login.port ??= Number(value) || 22
  else if (lower === 'identityfile') login.key ??= path(value)
  else if (lower === 'stricthostkeychecking' || lower === 'userknownhostsfile')
    notes.push(
      `${name}: ${keyword}: host keys are always verified here; accept new ones once with --accept-new-host-keys`,
    )
  else if (!/^(control|serveralive|connect|compression|forwardagent|preferredauth|pubkeyauth|loglevel)/.test(lower))
    notes.push(`${name}: ${keyword || option}: set it in ~/.ssh/config`)
}

function takeJump(name: string, text: string, login: Login, notes: string[]): void {
  if (text.toLowerCase() === 'none') {
    login.jump ??= []
    return
  }
  const jump = text.split(',').map(part => part.trim().replace(/^ssh:\/\//i, ''))
  if (jump.every(part => readJump(part))) login.jump ??= jump
  else notes.push(`${name}: ${JSON.stringify(text)} is not a valid jump host`)
}

function noteUnconverted(name: string, value: Json, notes: string[]): void {
  if (/^ansible_(become|sudo|su)_pass/.test(name))
    notes.push(`${name}: set \`sudoPassword: ask\`, or set it to a secret, such as secrets.age#sudo`)
  else if (/passw|_pass$/.test(name)) notes.push(`${name}: hosts must accept a key`)
  else if (/^ansible_(become|sudo)$/.test(name) && !truthy.test(String(value)))
    notes.push(`${name}: the login user always becomes root`)
  else if (/^ansible_(become|sudo|su)_user$/.test(name) && value !== 'root')
    notes.push(`${name}: the login user always becomes root, with sudo`)
  else if (name === 'ansible_become_method' && !/^(ansible\.builtin\.)?sudo$/.test(String(value)))
    notes.push(`${name}: the login user always becomes root, with sudo`)
  else if (/^ansible_(shell_type|shell_executable|remote_tmp|ssh_executable)$/.test(name))
    notes.push(`${name}: hosts need only a POSIX sh`)
  else if (/_interpreter$/.test(name)) notes.push(`${name}: not needed, hosts run only sh`)
}
