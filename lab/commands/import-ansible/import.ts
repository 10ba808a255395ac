import { dirname, resolve } from 'node:path'
import { type AndamioError, type ExitCode, exitCode, fileUnwritable, usageError } from '../../../engine/errors.ts'
import { labName } from '../../../engine/inventory/names.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { resolveDocPaths } from '../../../engine/report/manuals.mjs'
import { counted } from '../../../engine/report/text.ts'
import { createFile } from '../../../engine/state/atomic.ts'
import { type Converted, convert } from './convert.ts'
import type { AnsibleInventory } from './model.ts'
import { readAnsible } from './read.ts'
import { readSettings } from './settings.ts'
import { write } from './write.ts'

/** Groups that the lab's plays need, with their names in Kubespray, k3s-ansible and many kubeadm guides. */
const labGroups: ReadonlyMap<string, readonly string[]> = new Map([
  ['control-plane', ['kube_control_plane', 'kube-master', 'server', 'masters', 'master', 'control_plane']],
  ['workers', ['kube_node', 'kube-node', 'agent', 'nodes', 'node', 'worker']],
  ['storage', ['nfs', 'nfs_server']],
  ['registry', []],
  ['cluster', ['k8s_cluster', 'k8s-cluster', 'k3s_cluster']],
])

export function importAnsible({ rest: files, values: { lab = '', out }, lists }: Options): ExitCode {
  if (!labName.pattern.test(lab)) throw usageError({ message: `--lab ${lab}: expected ${labName.what}` })
  const inventory = readAnsible(files)
  const renamed = parseRenames(lists?.group ?? [], [...inventory.groups.keys()])
  const settings = readSettings(files, { cwd: process.cwd(), env: process.env })
  const folder = dirname(resolve(out ?? 'inventory.yaml'))
  const converted = convert(inventory, { renamed, settings, folder })
  if (converted.hosts.length === 0) throw noHostError(files, converted.notes)
  const text = write(converted, { lab, from: files, settingsFrom: settings.from })
  if (out === undefined) process.stdout.write(text)
  else writeNew(out, text)
  report(converted, text, inventory.skipped)
  return exitCode.done
}

function noHostError(from: readonly string[], notes: readonly string[]): AndamioError {
  const sources = from.map(path => `-i ${path}`).join(' ')
  return usageError({
    code: 'ansible-inventory-invalid',
    message: `${from.join(', ')}: no host found`,
    ...(notes.length === 0 ? {} : { cause: notes.join('\n') }),
    next:
      'Pass the file or folder that Ansible uses. If a plugin or a script lists the hosts, export them: ' +
      `ansible-inventory ${sources} --list --yaml --export --output hosts.yaml   Then import hosts.yaml.`,
  })
}

/** Prints on stderr what the user should check next; stdout may be the inventory. */
function report({ hosts, groups }: Converted, text: string, skipped: AnsibleInventory['skipped']): void {
  const omitted = text.split('\n').filter(line => /^\s*# not carried over/i.test(line)).length
  console.error(
    `${counted(hosts.length, 'host')}, ${counted(groups.length, 'group')}` +
      (omitted === 0 ? '' : `; ${counted(omitted, 'comment')} on what is not carried over`),
  )
  for (const { place, text } of skipped) console.error(`Skipped ${place}: ${text}`)
  const missing = [...labGroups.keys()].filter(name => !groups.some(one => one.name === name))
  if (missing.length === 0) return
  const suggestedFlags = missing.flatMap(name => {
    const from = groups.find(({ original }) => labGroups.get(name)?.includes(original))
    return from ? [`--group ${from.original}=${name}`] : []
  })
  const advice = suggestedFlags.length > 0 ? `try ${suggestedFlags.join(' ')}` : 'edit the file, or use --group FROM=TO'
  console.error(`No host is in ${missing.join(', ')}, which a cluster needs: ${advice}.`)
  console.error(resolveDocPaths('Without a cluster, the hosts need only your own `roles:` (docs/guides/roles.md).'))
}

function parseRenames(given: readonly string[], known: readonly string[]): ReadonlyMap<string, string> {
  return new Map(
    given.map(pair => {
      const [, from = '', to = ''] = /^([^=]+)=([^=]+)$/.exec(pair) ?? []
      if (from === '') throw usageError({ message: `--group ${pair}: expected FROM=TO` })
      if (!known.includes(from))
        throw usageError({
          message: `--group ${pair}: there is no group ${from}`,
          next: `Known groups: ${known.join(', ')}`,
        })
      return [from, to]
    }),
  )
}

function writeNew(path: string, text: string): void {
  try {
    createFile(path, text)
  } catch (error) {
    throw fileUnwritable(path, error)
  }
}
