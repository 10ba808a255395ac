// The format of a rubric, and its reader.

import { createHash } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { isPair, parseDocument, visit } from 'yaml'
import * as z from 'zod'
import { type AndamioError, usageError } from '../../../engine/errors.ts'
import { InventoryDocument, InventoryError } from '../../../engine/inventory/document.ts'
import { listOf, strictObject } from '../../../engine/inventory/provider-fields.ts'
import { reportIssues } from '../../../engine/inventory/schema.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import {
  actionPattern,
  between,
  type Form,
  formsWith,
  matching,
  name,
  namespace,
  verbs,
} from '../../../lab/checks/forms.ts'
import { readSmallFile } from './small-file.ts'

const text = matching('a string', /\S/)

const forms = formsWith({
  id: name.describe('Unique in the rubric; the heading of its column in the CSV.'),
  title: text.optional(),
  points: between('a number of points', 0, 1000),
  hint: text.optional().describe('Shown if the check fails. {name} stands for the object that has failed it.'),
})

const rubricOf = <T extends z.ZodType>(check: T) =>
  strictObject('a rubric: name, checks', {
    name,
    title: text.optional(),
    namespace: namespace.optional().describe('Of the checks that name none; default: default.'),
    replaces: listOf('hashes', matching('the SHA-256 of a rubric, as listed in a result file', /^[0-9a-f]{64}$/))
      .optional()
      .describe('Earlier versions of this rubric, whose results keep their points in --collect.'),
    checks: listOf('checks', check).min(1, { error: 'at least one check' }),
  })

/** rubrics/schema.json is generated from this schema. */
export const rubricShape = rubricOf(z.union(Object.values(forms)))

export type RubricCheck = z.infer<(typeof forms)[Form]>
export type Rubric = z.infer<typeof rubricShape> & {
  /** Hash of the rubric's values: comments, layout and line endings do not change it. */
  readonly sha256: string
  /** Likewise, but without titles and hints: only what affects points changes it. */
  readonly scoring: string
}

const shippedFolder = fileURLToPath(new URL('../../../rubrics/', import.meta.url))

export const listShippedRubrics = (): readonly string[] =>
  readdirSync(shippedFolder).flatMap(file => /^(.*)\.yaml$/.exec(file)?.[1] ?? [])

/** Reads a file, or the shipped rubric of this name. Throws `rubric-unreadable` and `rubric-invalid`. */
export async function loadRubric(given: string): Promise<Rubric> {
  const shipped = listShippedRubrics()
  const file = shipped.includes(given) ? `${shippedFolder}${given}.yaml` : given
  const content = await readSmallFile(file).catch((error: Error) => {
    throw usageError({
      code: 'rubric-unreadable',
      message: `The rubric ${given} cannot be read`,
      cause: error.message,
      next: `Pass a YAML file, or a shipped rubric: ${shipped.join(', ')}.`,
    })
  })
  return parseRubric(file, content)
}

/** Throws `rubric-invalid` with all mistakes, each with its line and column. */
export function parseRubric(file: string, content: string): Rubric {
  try {
    const document = new InventoryDocument(file, content)
    reportIssues(document, rubricOf(z.unknown()).safeParse(document.value).error?.issues, [])
    const { checks } = (document.value ?? {}) as { readonly checks?: unknown }
    if (Array.isArray(checks)) for (const index of checks.keys()) validateCheck(document, checks, index)
    document.throwIfAny()
    const written = readNumbersAsWritten(content)
    const scored = written.checks.map(({ title, hint, ...check }) => check)
    const hashes = { sha256: hash(document.value), scoring: hash([written.namespace, scored]) }
    return { ...rubricShape.parse(written), ...hashes }
  } catch (error) {
    throw error instanceof InventoryError ? rubricInvalid(error) : error
  }
}

const hash = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex')

/** YAML 1.2 reads the version 1.10 as 1.1, and the mode 0400 as 400, for which kubectl sends 256. */
function readNumbersAsWritten(content: string): z.input<typeof rubricShape> {
  const document = parseDocument(content, { merge: true })
  visit(document, {
    Scalar(_, node, parents) {
      const { value, source = '' } = node
      const keys = parents.filter(isPair).map(({ key }) => String(key))
      if (typeof value !== 'number' || source === String(value)) return
      if (!keys.some(key => ['expect', 'where', 'mounts'].includes(key))) return
      if (/^0[0-7]+$/.test(source) && keys.some(key => /(^|\.)(defaultMode|mode)$/.test(key)))
        node.value = Number.parseInt(source, 8)
      else if (!/^at(Least|Most)$/.test(keys.at(-1) ?? '')) node.value = source
    },
  })
  return document.toJS()
}

function validateCheck(document: InventoryDocument, checks: readonly unknown[], index: number): void {
  const path = ['checks', index]
  const check: Record<string, unknown> = Object(checks[index])
  if (typeof check.id === 'string' && checks.slice(0, index).some(other => Object(other).id === check.id))
    document.problem([...path, 'id'], `another check has the id ${check.id}`, 'rename one of the two')
  const [form, second] = (Object.keys(forms) as Form[]).filter(key => key in check)
  if (form === undefined || second !== undefined) {
    document.problem(path, `a check needs exactly one of ${Object.keys(forms).join(', ')}`)
    return
  }
  reportIssues(document, forms[form].safeParse(check).error?.issues, path)
  if (form === 'get' && String(check.get).includes('/') && 'selector' in check)
    document.problem([...path, 'selector'], 'a name and a selector exclude each other', 'leave out one', 'key')
  for (const mountPath of Object.keys(Object(check.mounts)).filter(key => /^\D/.test(key) && !key.startsWith('/')))
    document.problem([...path, 'mounts', mountPath], 'must be absolute', 'write { /PATH: { claim: NAME } }', 'key')
  if (form !== 'as') return
  if (!('can' in check || 'cannot' in check)) document.problem(path, 'an `as` check needs `can` or `cannot`')
  for (const key of ['can', 'cannot'])
    for (const unknown of [check[key]].flat().flatMap(action => findUnknownVerb(String(action)) ?? []))
      document.problem([...path, key], `${unknown.verb} is not an RBAC verb`, unknown.hint)
}

/** A misspelled verb is denied to everybody, so `cannot` would always pass. */
function findUnknownVerb(action: string): { readonly verb: string; readonly hint: string } | undefined {
  const known = verbs.split(' ')
  const verb = actionPattern
    .exec(action)?.[1]
    ?.split(',')
    .find(one => !known.includes(one))
  return verb === undefined ? undefined : { verb, hint: didYouMean(verb, known, 'the verbs') }
}

function rubricInvalid({ failure, problems }: InventoryError): AndamioError {
  const hint = problems.length === 1 ? problems[0]?.next : undefined
  const next =
    hint && !hint.includes('inventory') ? hint : 'Fix the rubric; docs/guides/grading.md describes the format.'
  return usageError({ ...failure, code: 'rubric-invalid', next })
}
