/** Renders docs/reference/resources.md from the types and comments of what index.ts exports. */
import { readdirSync, readFileSync } from 'node:fs'
import { parseAst } from 'rolldown/parseAst'
import * as catalogue from '../index.ts'

/** The parts of ESTree nodes that are read here. */
interface Node {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly id?: { readonly name: string }
  readonly name?: string
  readonly key?: Node
  readonly optional?: boolean
  readonly declaration?: Node
  readonly declarations?: readonly Node[]
  readonly init?: Node
  readonly params?: readonly Node[]
  readonly left?: Node
  readonly argument?: Node
  readonly typeAnnotation?: Node
  readonly extends?: readonly Node[]
  readonly body?: { readonly body: readonly Node[] }
  readonly members?: readonly Node[]
  readonly types?: readonly Node[]
}

/** A top-level declaration, and the text of its file. */
interface Declaration {
  readonly name: string
  readonly node: Node
  readonly comment: string
  readonly source: string
  readonly isExported: boolean
}

const folder = new URL('..', import.meta.url)
const declarations = readdirSync(folder)
  .filter(name => /(?<!\.test)\.ts$/.test(name))
  .concat('../shell/sh.ts')
  .flatMap(name => parseDeclarations(readFileSync(new URL(name, folder), 'utf8')))

const functions = Object.keys(catalogue)
  .sort()
  .flatMap(name => lookUp(name) ?? [])

export function renderReference(): string {
  return `# Resources
<!-- Generated from engine/resources: npx vitest run engine/resources/reference.test.ts --update -->
Everything that a role can list, from \`import { resources } from 'andamio'\`.

${functions.map(({ name }) => `[${name}](#${name.toLowerCase()})`).join(', ')}

- An option with \`?\` may be left out. A \`path\` is absolute, on the host.
- \`Eventual<T>\` is a value, or a late value that is known only during the run, such as \`lab.addressOf('web')\`.
- \`Content\` is text, bytes or a \`Secret\`, and may be late.
- A \`Ref\` is another resource; \`Refs\` may be nested lists of them. \`after\` names earlier resources that may alter the
  state of this one, so that its state is read again after them.

${linkRepeatedComments(functions.map(renderFunction)).join('\n\n')}
`
}

/** An option that several functions share is explained at the first, unless a link would be no shorter. */
function linkRepeatedComments(entries: readonly string[]): readonly string[] {
  const explainedAt = new Map<string, string>()
  return entries.map(entry => {
    const name = `${/\w+/.exec(entry)}`
    return entry.replace(/^(\| `[^`]*` \| `[^`]*` \| ).{45,}$/gm, (row, option: string) => {
      const first = explainedAt.getOrInsert(row, name)
      return first === name ? row : `${option}See [${first}](#${first.toLowerCase()}). |`
    })
  })
}

/** Every parameter and option of the catalogue's functions, as the reference shows it. */
export function listOptions(): readonly (Option & { readonly of: string })[] {
  return functions.map(renderFunction).flatMap(entry => {
    const [of = '', signature = ''] = entry.slice('## '.length).split('\n')
    const parameters = signature.matchAll(/(\w+)\??: ([^,)]+)()/g)
    const options = entry.replaceAll('\\|', '|').matchAll(/^\| `(\w+)\??`[^|]* \| `(.*?)` \| (.*)\|$/gm)
    return [...parameters, ...options].map(([, name = '', type = '', comment = '']) => ({ of, name, type, comment }))
  })
}

function parseDeclarations(source: string): readonly Declaration[] {
  return (parseAst(source, { lang: 'ts' }).body as unknown as readonly Node[]).flatMap(statement => {
    const declared = statement.declaration ?? statement
    const node = declared.declarations?.[0] ?? declared
    if (!node.id) return []
    const comment = commentBefore(statement, source)
    return { name: node.id.name, node: node.init ?? node, comment, source, isExported: declared !== statement }
  })
}

/** Prefers the declaration in the file `source`. */
function lookUp(name: string, source?: string): Declaration | undefined {
  const named = declarations.filter(declaration => declaration.name === name)
  const first = named.find(declaration => declaration.source === source) ?? named.find(({ isExported }) => isExported)
  // For an overloaded function, the first signature has the comment and the last has all parameters.
  const last = named.findLast(declaration => declaration.source === first?.source)
  return first && last && { ...last, comment: first.comment }
}

function commentBefore({ start }: Node, source: string): string {
  const before = source.slice(0, start).trimEnd()
  if (!before.endsWith('*/')) return ''
  return before
    .slice(before.lastIndexOf('/**') + 3, -2)
    .replace(/(\s*\n\s*\*?)+\s*/g, ' ')
    .trim()
}

function typeOf({ typeAnnotation }: Node, source: string): string {
  const { start = 0, end = 0 } = typeAnnotation?.typeAnnotation ?? {}
  return source
    .slice(start, end)
    .replace(/\/\*\*.*?\*\/|readonly /gs, '')
    .replace(/(?<=[\w\]>])\n(?!\s*[}|])/g, '; ')
    .replace(/\s+/g, ' ')
}

function renderFunction({ name, node, comment, source }: Declaration): string {
  if (comment === '') throw new Error(`${name} needs a comment for the reference`)
  const parameters = (node.params ?? []).map(parameter => {
    const { left, argument, optional } = parameter
    const label = argument ? `...${argument.name}` : ((left ?? parameter).name ?? 'options')
    return `${label}${left || optional ? '?' : ''}: ${typeOf(left ?? parameter, source) || 'string'}`
  })
  const tables = renderTypes(parameters.join().replace(/(Omit|Pick)<.*?>/g, ''), source, new Set())
  return [`## ${name}\n\`${name}(${parameters.join(', ')})\``, comment, ...tables].join('\n\n')
}

/** Returns a table for each object type that `text` names, and for those that their options name. */
function renderTypes(text: string, source: string, seen: Set<string>): readonly string[] {
  return (text.match(/\b[A-Z]\w+/g) ?? []).flatMap(name => {
    const type = lookUp(name, source)
    if (!type || seen.has(name)) return []
    seen.add(name)
    const isUnion = type.node.typeAnnotation?.type === 'TSUnionType'
    const options = isUnion ? [] : optionsOf(type.node, type.source)
    if (options.length === 0) return renderTypes(type.source.slice(type.node.start, type.node.end), type.source, seen)
    const rows = options.map(option => [option.name, `\`${option.type}\``, option.comment])
    const table = [[name, 'type', type.comment], ...rows]
      .map(cells => `| ${cells.map(cell => cell.replaceAll('|', '\\|')).join(' | ')} |`)
      .toSpliced(1, 0, '|---|---|---|')
      .join('\n')
    return [table, ...renderTypes(options.map(option => option.type).join(), type.source, seen)]
  })
}

interface Option {
  readonly name: string
  readonly type: string
  readonly comment: string
}

function optionsOf(node: Node, source: string): readonly Option[] {
  if (node.type === 'TSPropertySignature') {
    const name = `\`${node.key?.name}${node.optional ? '?' : ''}\``
    return [{ name, type: typeOf(node, source), comment: commentBefore(node, source) }]
  }
  if (node.type === 'TSTypeReference' || node.type === 'TSInterfaceHeritage') {
    const named = lookUp(source.slice(node.start, node.end), source)
    return named ? optionsOf(named.node, named.source) : []
  }
  const parts = [node.extends, node.body?.body, node.members, node.types, node.typeAnnotation].flatMap(
    part => part ?? [],
  )
  return parts.flatMap((part, index) =>
    optionsOf(part, source).map(option =>
      node.type === 'TSUnionType' ? { ...option, name: `${option.name} (form ${index + 1})` } : option,
    ),
  )
}
