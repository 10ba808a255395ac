import { readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, extname, join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import { decodeTextFile } from '../../../engine/state/text-file.ts'
import { readIni } from './ini.ts'
import { type AnsibleGroup, type AnsibleHost, AnsibleInventory, ansibleError, InventoryTooLargeError } from './model.ts'
import { AnsibleYaml, readYaml } from './yaml.ts'

/** Entries of a folder that ansible-core 2.19 ignores (`inventory/manager.py`, `config/base.yml`). */
const ignored = /^\.|^(group_vars|host_vars|vars_plugins)$|(~|\.(pyc|pyo|swp|bak|rpm|md|txt|rst|orig|cfg|retry))$/
/**
 * Folders beside an inventory in which Kubespray keeps keys, tokens and kubeconfigs (`credentials_dir`,
 * `artifacts_dir`).
 */
const secretFolder = /^(credentials|artifacts)$/
/** Extensions of files that Ansible reads as YAML or JSON (`YAML_FILENAME_EXTENSIONS`), in the order of its search. */
const yamlExtensions = ['', '.yml', '.yaml', '.json']
const MAX_BYTES = 4 * 1024 * 1024

/**
 * Reads Ansible inventories in this order into one: files in INI or YAML, folders of them, and the `group_vars` and
 * `host_vars` beside them. In a folder, a file that is not an inventory is skipped and listed, as Ansible does; a file
 * that is passed directly must be an inventory. Throws `ansible-inventory-invalid` (exit 64).
 */
export function readAnsible(paths: readonly string[]): AnsibleInventory {
  let into = new AnsibleInventory()
  into.group('all', '')
  into.group('ungrouped', '')
  const folders = new Set<string>()
  for (const path of paths) {
    const isFolder = statOf(path).isDirectory()
    into = isFolder ? readFolder(path, into) : readInventory(path, into)
    folders.add(isFolder ? path : dirname(path))
  }
  for (const folder of folders) {
    for (const group of into.groups.values()) readVariables(join(folder, 'group_vars'), group, into)
    for (const host of into.hosts.values()) readVariables(join(folder, 'host_vars'), host, into)
  }
  return into
}

/** Reads all inventories of a folder and its subfolders, in the order of their names. */
function readFolder(folder: string, before: AnsibleInventory): AnsibleInventory {
  let into = before
  for (const name of namesIn(folder)) {
    if (ignored.test(name)) continue
    const path = join(folder, name)
    try {
      if (!statOf(path).isDirectory()) into = readInventory(path, into, true)
      else if (secretFolder.test(name)) into.skipped.push({ place: path, text: 'folders with this name hold secrets' })
      else into = readFolder(path, into)
    } catch (error) {
      if (!(error instanceof AndamioError) || error instanceof InventoryTooLargeError) throw error
      into.skipped.push({ place: error.failure.place ?? path, text: error.message })
    }
  }
  return into
}

/**
 * A group, a host with a variable, or a key of a YAML inventory. A file without any of them may contain a password,
 * which must not be shown as a host name.
 */
const structure = /^\s*\[[^\]\n]+\]|^\s*[^\s#;=]+[ \t]+[\w.-]+=|\b(hosts|children|vars|plugin)["']?\s*:/m

/** Returns a new inventory that includes this file. Both formats are tried, in Ansible's order. */
function readInventory(file: string, before: AnsibleInventory, inFolder = false): AnsibleInventory {
  const text = textOf(file)
  const exportAdvice = `Have Ansible read it: ansible-inventory -i ${file} --list --yaml --export --output hosts.yaml   Then import hosts.yaml.`
  if (text.startsWith('#!')) throw ansibleError(`${file}:1:1`, 'this is a dynamic inventory script', exportAdvice)
  if (text.includes('\0')) throw ansibleError(file, 'this is not a text file', exportAdvice)
  if (extname(file) === '.toml')
    throw ansibleError(`${file}:1:1`, 'inventories in TOML are not supported here', exportAdvice)
  if (isVault(text)) throw ansibleError(`${file}:1:1`, 'this is encrypted', `Open it first: ansible-vault view ${file}`)
  if (inFolder && /^\s*[^\s#;]/m.test(text) && !structure.test(text))
    throw ansibleError(file, 'it has neither groups nor variables; if it lists hosts, pass the file directly')

  const hasYamlExtension = yamlExtensions.includes(extname(file))
  const formats = hasYamlExtension ? [readYaml, readIni] : inFolder ? [readIni] : [readIni, readYaml]
  const failures = new Map<typeof readIni, AndamioError>()
  for (const read of formats) {
    const into = before.copy()
    try {
      read(text, file, into)
      return into
    } catch (error) {
      if (!(error instanceof AndamioError) || error instanceof InventoryTooLargeError) throw error
      failures.set(read, error)
    }
  }
  throw failures.get(looksLikeYaml(text) ? readYaml : readIni) ?? failures.get(readIni)
}

/** Selects the format whose error is shown, by the first line that is not a comment. */
function looksLikeYaml(text: string): boolean {
  const first = text.split('\n').find(line => !/^\s*([#;].*)?$/.test(line)) ?? ''
  return /^\s*(---|%YAML|\{|"|'|- |[^\s[=]+\s*:(\s|$))/.test(first)
}

const isVault = (text: string): boolean => /^\s*\$ANSIBLE_VAULT;/.test(text)

/** Reads variables of a group or host from `group_vars` or `host_vars`. */
function readVariables(folder: string, owner: AnsibleGroup | AnsibleHost, into: AnsibleInventory): void {
  const { name, folderVars } = owner
  if (name.includes('/')) return
  for (const file of variableFiles(folder, name)) {
    const text = textOf(file)
    if (isVault(text)) into.skipped.push({ place: file, text: 'it is encrypted' })
    else {
      const yaml = new AnsibleYaml(file, text)
      yaml.vars(yaml.root, folderVars)
    }
  }
}

/**
 * Returns the first of `NAME`, `NAME.yml`, `NAME.yaml` and `NAME.json` that exists: a file, or a folder with all its
 * files.
 */
function variableFiles(folder: string, name: string): readonly string[] {
  for (const extension of yamlExtensions) {
    const path = join(folder, `${name}${extension}`)
    const found = statSync(path, { throwIfNoEntry: false })
    if (found) return found.isDirectory() ? variableFilesIn(path) : [path]
  }
  return []
}

function variableFilesIn(folder: string): readonly string[] {
  return namesIn(folder).flatMap(name => {
    if (name.startsWith('.') || name.endsWith('~')) return []
    const path = join(folder, name)
    const found = statSync(path, { throwIfNoEntry: false })
    if (found?.isDirectory()) return extname(name) === '' ? variableFilesIn(path) : []
    return found?.isFile() && yamlExtensions.includes(extname(name)) ? [path] : []
  })
}

const namesIn = (folder: string): readonly string[] => readdirSync(folder).sort((one, other) => (one < other ? -1 : 1))

function statOf(path: string): ReturnType<typeof statSync> & object {
  try {
    return statSync(path)
  } catch (error) {
    throw ansibleError(path, `cannot be read: ${(error as Error).message}`, 'Give a file or folder that exists.')
  }
}

function textOf(file: string): string {
  if (statOf(file).size > MAX_BYTES) throw ansibleError(file, 'larger than 4 MiB, the limit for inventories')
  try {
    return decodeTextFile(readFileSync(file))
  } catch (error) {
    throw ansibleError(file, `cannot be read: ${(error as Error).message}`, 'Give a file that this user may read.')
  }
}
