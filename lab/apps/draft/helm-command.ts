/** Reads a `helm install` or `helm upgrade` command that the user has given. Nothing of it is run. */
import { statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Command, forEachChild, parse, type SyntaxNode } from 'unbash'
import { usageError } from '../../../engine/errors.ts'
import { expandHome } from '../../../engine/state/home.ts'
import { secretsOf } from '../../../kube/manifest/passwords.ts'
import { isMapping, showPath } from '../../../kube/manifest/read/parsed.ts'

import { isInside } from '../read/project.ts'
import { type Install, toName } from './helm-installs.ts'

const setFlags = ['set-json', 'set', 'set-string', 'set-file', 'set-literal']

/** The other flags that take a value. They concern the cluster, a repository or Helm's output. */
const otherFlags = `name version timeout kube-context kubeconfig history-max description repo username password output
  labels post-renderer post-renderer-args name-template ca-file cert-file key-file keyring v`.split(/\s+/)

const withValue = { type: 'string', multiple: true } as const
const options = {
  ...Object.fromEntries([...setFlags, ...otherFlags].map(flag => [flag, withValue])),
  namespace: { ...withValue, short: 'n' },
  values: { ...withValue, short: 'f' },
  output: { ...withValue, short: 'o' },
  labels: { ...withValue, short: 'l' },
}

/** Stands in a word for what only the user's shell knows. */
const unknown = '\0'

/** As a README writes what its reader may choose. */
const placeholder = /<\w[\w -]*>/

const example = 'helm install shop ./chart -n shop -f values-dev.yaml --set replicas=2'

/** Throws unless the command installs one of `charts`, which are folders in the project `root`. */
export function readHelmCommand(
  line: string,
  root: string,
  charts: readonly string[],
): { readonly chart: string; readonly install: Install } {
  // Unlike Node, Helm also takes `-n=shop`.
  const args = findArguments(line).map(word => word.replace(/^(-\w)=/, '$1'))
  const { values: flags, positionals } = parseArgs({ args, options, strict: false })
  const listOf = (flag: string) => [flags[flag] ?? []].flat().map(String)
  const [verb = '', ...operands] = positionals
  const written = operands.at(-1)
  if (!/^(install|upgrade)$/.test(verb) || !written || operands.length > 2)
    throw usageError({ message: 'This is no `helm install` command with a chart', next: `Write it as in: ${example}` })
  const { chart, folders } = findChart(written, root, charts)
  const valuesFiles = listOf('values')
    .flatMap(paths => paths.split(','))
    .map(path => findValuesFile(path, folders))
    .filter((path, index) => index > 0 || path !== resolve(chart, 'values.yaml'))
  // Helm 2 has `--name`, and `--generate-name` needs none.
  const names = [operands.length > 1 ? operands[0] : listOf('name')[0], listOf('namespace').at(-1)]
  const [release, namespace] = names.map(toName)
  const leftOut = [
    ...(names[0] && !release && !placeholder.test(line) ? ['`release`'] : []),
    ...(names[1] && !namespace ? ['`namespace`'] : []),
  ]
  let all: unknown
  for (const flag of setFlags)
    for (const { key, text } of listOf(flag).flatMap(argument => splitSettings(flag, argument))) {
      if (flag === 'set-file' || `${key}${text}`.includes(unknown))
        leftOut.push(`--${flag} ${key.replaceAll(unknown, '...')}`)
      else all = withValueAt(all, splitKey(key), parseValue(flag, key, text))
    }
  const values = withoutSecrets(all, '', key => leftOut.push(`--set ${key}`))
  const fields = {
    ...(release && { release }),
    ...(namespace && namespace !== 'default' && { namespace }),
    ...(valuesFiles.length > 0 && { valuesFiles }),
    ...(isMapping(values) && { values }),
  }
  return { chart, install: { fields, alternatives: [], leftOut, isGiven: true } }
}

/** The words after `helm`, which may follow a prompt, `sudo` or another command. */
function findArguments(line: string): readonly string[] {
  const commands: Command[] = []
  function collect(node: SyntaxNode): void {
    if (node.type === 'Command') commands.push(node)
    else forEachChild(node, collect)
  }
  // A placeholder is no redirection.
  collect(parse(line.replace(new RegExp(`${placeholder.source}|\\$\\{\\{.*?\\}\\}`, 'g'), () => '$variable')))
  const isHelm = (word: string) => /(^|[/.])helm\d?$/.test(word)
  const words = commands
    .map(({ name, args }) =>
      [name ?? [], ...args].flat().map(word => (word.type === 'Word' ? textOf(word) : word.text)),
    )
    .findLast(all => all.some(isHelm) && all.some(word => /^(install|upgrade)$/.test(word)))
  return words?.slice(words.findIndex(isHelm) + 1) ?? []
}

function textOf(node: { readonly type: string; readonly text: string; value?: unknown; parts?: unknown }): string {
  if (/^(Simple|Parameter|Command|Arithmetic)Expansion$/.test(node.type)) return unknown
  if (/^(Word|DoubleQuoted)$/.test(node.type) && Array.isArray(node.parts)) return node.parts.map(textOf).join('')
  return typeof node.value === 'string' ? node.value : node.text
}

/** What a path may be in a folder. One that begins with a variable is tried without it. */
const resolveIn = (folder: string, path: string): string =>
  resolve(folder, path.includes(unknown) ? `./${path.split(unknown).at(-1)}` : expandHome(path))

/** Returns the chart, and the folders in which the command may run, the likeliest first. */
function findChart(written: string, root: string, charts: readonly string[]) {
  const candidates = charts.map(chart => {
    const folders = [process.cwd()]
    for (let folder = chart; isInside(folder, root) && folder !== dirname(folder); folder = dirname(folder))
      folders.splice(1, 0, folder)
    const fitting = folders.filter(folder => resolveIn(folder, written) === chart)
    return { chart, isNamed: fitting.length > 0, folders: [...fitting, ...folders] }
  })
  const named = candidates.filter(({ isNamed }) => isNamed)
  const [found, another] = named.length === 0 && written.endsWith('.tgz') ? candidates : named
  if (found && !another) return found
  throw usageError({
    message: `${written.replaceAll(unknown, '...')} ${found ? 'may be several charts' : 'is not the folder of the chart'}`,
    next:
      charts.length > 0
        ? `In its place, write ${charts.map(showPath).join(' or ')}.`
        : 'The project has no chart. For one from a repository, see docs/guides/apps.md.',
  })
}

function findValuesFile(written: string, folders: readonly string[]): string {
  const path = folders
    .map(folder => resolveIn(folder, written))
    .find(each => statSync(each, { throwIfNoEntry: false })?.isFile())
  if (path) return path
  throw usageError({
    message: `There is no values file ${written.replaceAll(unknown, '...')}`,
    next: 'Correct its path, or leave it out.',
  })
}

/** `a=1,b={x,y}` has two settings. The other flags take one each. */
function splitSettings(flag: string, argument: string): readonly { readonly key: string; readonly text: string }[] {
  const pairs = /^set(-string)?$/.test(flag) ? (argument.match(/(?:\\.|\{[^}]*\}|[^,])+/gs) ?? []) : [argument]
  return pairs.map(pair => {
    const [, key, text = ''] = /^([^=]+)=(.*)/s.exec(pair) ?? []
    if (key) return { key, text }
    throw usageError({
      message: `An argument of --${flag} is not KEY=VALUE`,
      next: 'Before a comma in a value, write \\.',
    })
  })
}

const withoutEscapes = (text: string): string => text.replace(/\\(.)/gs, '$1')

/** `hosts[0].name` gives `hosts`, 0 and `name`. */
const splitKey = (key: string): readonly (string | number)[] =>
  [...key.matchAll(/\[(\d{1,4})\]|(?:\\.|[^.[])+/g)].map(([name, index]) =>
    index ? Number(index) : withoutEscapes(name),
  )

/** With the types that Helm gives: a number with a point or a leading zero stays a string. */
function parseValue(flag: string, key: string, text: string): unknown {
  if (flag === 'set-literal') return text
  if (flag === 'set-json') return parseJson(key, text)
  const [, list] = /^\{(.*)\}$/s.exec(text) ?? []
  if (list !== undefined) return (list.match(/(?:\\.|[^,])+/gs) ?? []).map(item => parseValue(flag, key, item))
  const isTyped = flag === 'set' && /^(true|false|null|0|-?[1-9]\d{0,14})$/i.test(text)
  return isTyped ? JSON.parse(text.toLowerCase()) : withoutEscapes(text)
}

function parseJson(key: string, text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw usageError({
      message: `The value of --set-json ${key} is not JSON`,
      next: 'Give each key its own --set-json.',
    })
  }
}

function withValueAt(parent: unknown, [key, ...rest]: readonly (string | number)[], value: unknown): unknown {
  if (key === undefined) return value
  if (typeof key === 'string') {
    const mapping = isMapping(parent) ? parent : {}
    return { ...mapping, [key]: withValueAt(mapping[key], rest, value) }
  }
  const list: readonly unknown[] = Array.isArray(parent) ? parent : []
  return Array.from({ length: Math.max(list.length, key + 1) }, (_, index) =>
    index === key ? withValueAt(list[index], rest, value) : (list[index] ?? null),
  )
}

/** Undefined for a secret, and for a mapping or list that has only secrets. `{ name, value }` is a variable of a pod. */
function withoutSecrets(value: unknown, key: string, report: (key: string) => void): unknown {
  const isVariable = isMapping(value) && typeof value.name === 'string' && 'value' in value
  const [name, leaf] = isVariable ? [String(value.name), value.value] : [key, value]
  if (typeof leaf !== 'object' && secretsOf(name, String(leaf)).length > 0 && !/existing/i.test(name)) {
    report(key)
    return undefined
  }
  if (typeof value !== 'object' || value === null) return value
  const keyOf = (part: string) => (Array.isArray(value) ? `${key}[${part}]` : [key, part].filter(Boolean).join('.'))
  const entries = Object.entries(value)
  const kept = entries
    .map(([part, item]) => [part, withoutSecrets(item, keyOf(part), report)] as const)
    .filter(([, item]) => item !== undefined)
  if (kept.length === 0 && entries.length > 0) return undefined
  return Array.isArray(value) ? kept.map(([, item]) => item) : Object.fromEntries(kept)
}
