import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Eta } from 'eta'
import { AndamioError } from '../errors.ts'
import { type Eventual, Late } from '../resource/late.ts'
import { Secret } from '../shell/secret.ts'
import { readText } from '../state/text-file.ts'
import { addRoleWarning } from './call-site.ts'
import type { Content } from './content.ts'

/** Data for a template: plain values, with late values and secrets at any depth. */
export type TemplateData = { readonly [name: string]: unknown }

const eta = new Eta({
  // These are configuration files, not HTML. Missing variables cause an error in Eta itself.
  autoEscape: false,
  useWith: true,
  autoFilter: true,
  // Only `-%>` and `<%-` remove a newline: a line that ends with an output tag keeps its newline.
  autoTrim: false,
  filterFunction: print,
})

function print(value: unknown): string {
  if (value === undefined || value === null) throw new TypeError('a value to insert is undefined')
  if (typeof value === 'object') throw new TypeError('an object or a list cannot be printed: use its fields or items')
  return String(value)
}

/**
 * Renders the file at `path`, e.g. `template(new URL('./config.toml', import.meta.url), { pauseImage })`. The result is
 * late if `data` has a late value, and a secret if it depends on one. Throws `template-invalid`.
 */
export function template(path: URL | string, data: TemplateData): Content {
  const name = path instanceof URL ? fileURLToPath(path) : path
  return render(readText(name), data, name)
}

/** Like `template`, but for a text. `name` is for errors. */
export function render(source: string, data: TemplateData, name = 'template'): Content {
  const [jinja] = (!source.includes('<%') && /\{\{-?\s*[A-Za-z_].*?\}\}|\{%.*?%\}/.exec(source)) || []
  if (jinja) {
    const message = `${basename(name)} is not rendered as Jinja, so ${jinja} stays as it is. Write Eta tags: <%= name %>`
    // Other tags may be meant for the program that reads the file, such as Prometheus.
    const variables = [...source.matchAll(/\{\{-?\s*(\w+)/g)].map(([, variable = '']) => variable)
    if (variables.some(variable => Object.hasOwn(data ?? {}, variable))) throw new TypeError(message)
    addRoleWarning(message)
  }
  return combine(data, plain => renderNow(source, plain, name))
}

/**
 * A template tag that joins text, secrets and late values: text`password=${secret}`. The result is late if a part is
 * late, and a secret if a part is one.
 */
export function text<Parts extends readonly TextValue[]>(strings: TemplateStringsArray, ...parts: Parts): Text<Parts> {
  return combine(parts, plain => String.raw({ raw: strings }, ...plain.map(print))) as Text<Parts>
}

type Plain = string | number | boolean
type TextValue = Eventual<Plain | Secret>
type Text<Parts extends readonly TextValue[]> = Parts[number] extends Plain
  ? string
  : Parts[number] extends Eventual<Plain>
    ? Eventual<string>
    : Eventual<string | Secret>

/** Calls `join` with the data in plain text, once all of it is known. The result is a secret if it depends on one. */
export function combine<D extends object>(data: D, join: (plain: D) => string): Eventual<string | Secret> {
  const lateValues = lateValuesIn(data)
  const make = (): string | Secret => {
    let hasSecret = false
    const joined = join(
      unwrap(data, secret => {
        hasSecret = true
        return secret.reveal()
      }),
    )
    return hasSecret && dependsOnSecrets(joined, () => join(unwrap(data, decoyFor)))
      ? new Secret(joined, { mixed: true })
      : joined
  }
  if (lateValues.length === 0) return make()
  const what = [...new Set(lateValues.map(late => late.what))].join(', ')
  return new Late(what, () => (lateValues.every(late => late.value !== undefined) ? make() : undefined))
}

function lateValuesIn(value: unknown): readonly Late<unknown>[] {
  if (value instanceof Late) return [value]
  return value !== null && typeof value === 'object' ? Object.values(value).flatMap(lateValuesIn) : []
}

/** Returns the data with its late values in plain text, and with `textOf` each secret. */
function unwrap<D>(data: D, textOf: (secret: Secret) => string): D {
  const walk = (value: unknown): unknown => {
    if (value instanceof Late) return walk(value.now())
    if (value instanceof Secret) return textOf(value)
    if (Array.isArray(value)) return value.map(walk)
    if (value === null || typeof value !== 'object') return value
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, walk(part)]))
  }
  return walk(data) as D
}

/** Differs from the secret in its length, and in each character. */
const decoyFor = (secret: Secret): string =>
  `${secret.reveal().replace(/./gs, char => (/x/i.test(char) ? 'y' : 'x'))}xy`

/** A search of the text for the secret would miss one that a template has encoded or cut. */
function dependsOnSecrets(joined: string, joinWithDecoys: () => string): boolean {
  try {
    return joinWithDecoys() !== joined
  } catch {
    return true
  }
}

function renderNow(text: string, data: object, name: string): string {
  try {
    return eta.renderString(text, data)
  } catch (error) {
    throw new AndamioError({
      code: 'template-invalid',
      message: `The template cannot be rendered: ${(error as Error).message}`,
      place: name,
      next: 'Set every variable that it uses, or fix the name in the template.',
    })
  }
}
