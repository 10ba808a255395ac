/**
 * Keeps a variable that does not exist from reaching a host as the word `undefined`.
 *
 * A role may read a missing variable (`site.port ?? 80`), and a script may contain the word. So if the word appears in
 * a resource, the role, which is pure, is evaluated again with a marker string (the tracer) in place of each missing
 * variable. A variable is at fault if its tracer appears where the word was.
 */
import { textsWithUndefined } from '../../resources/call-site.ts'
import { didYouMean } from '../../suggest.ts'
import { PlaybookError } from '../ending/playbook-error.ts'

/** Valid wherever `undefined` is: in paths, and in names of users and packages. */
const tracer = 'undefinedtracer'

/** Returns `evaluate(vars)`. Throws at the line that reads a missing variable into the text of a resource. */
export function withDefinedVars<V extends object, T>(vars: V, defaults: object, evaluate: (vars: V) => T): T {
  try {
    return traceUndefined(vars, evaluate)
  } catch (error) {
    throw findLostDefault(vars, defaults, evaluate) ?? error
  }
}

/** A map of the inventory replaces the whole default. It is at fault if the role works with the keys that it lacks. */
function findLostDefault<V extends object>(
  vars: V,
  defaults: object,
  evaluate: (vars: V) => unknown,
): Error | undefined {
  let lost: PlaybookError | undefined
  function restore(path: string): unknown {
    const value = path.split('.').reduce<unknown>((map, key) => Object(map)[key], defaults)
    const [name, key] = [path.slice(0, path.lastIndexOf('.')), path.slice(path.lastIndexOf('.') + 1)]
    if (value !== undefined)
      lost ??= new PlaybookError(
        `the inventory sets ${name} without ${key}, and a map replaces the whole default`,
        `Add ${key} to ${name} in the inventory, or merge the maps in the role: { ...defaults, ...vars.${name} }.`,
      )
    return value
  }
  try {
    traceUndefined(observe(vars, '', restore), evaluate)
    return lost
  } catch {
    return undefined
  }
}

function traceUndefined<V extends object, T>(vars: V, evaluate: (vars: V) => T): T {
  const { result, texts } = textsWithUndefined(() => evaluate(vars))
  if (texts.length === 0) return result

  const textsWith = (substitute: Substitute): readonly string[] =>
    textsWithUndefined(() => {
      try {
        evaluate(observe(vars, '', substitute))
      } catch {
        // The role may reject a tracer; the texts collected so far still count.
      }
    }).texts

  const missing = new Map<string, PlaybookError>()
  textsWith((path, siblings) => {
    const next = `Give it a value, or correct the name: ${didYouMean(path, siblings, 'there are')}`
    missing.set(path, new PlaybookError(`the role has no variable ${path}, so the host would get "undefined"`, next))
    return undefined
  })
  for (const [path, error] of missing) {
    const traced = textsWith(read => (read === path ? tracer : undefined)).filter(text => text.includes(tracer))
    if (traced.some(text => texts.includes(text.replaceAll(tracer, 'undefined')))) throw error
  }
  return result
}

/** Gives the value of a missing variable, by its path: `tls.port`. */
type Substitute = (path: string, siblings: readonly string[]) => unknown

function observe<V extends object>(vars: V, prefix: string, substitute: Substitute): V {
  return new Proxy(vars, {
    get(target, name) {
      if (typeof name === 'symbol') return Reflect.get(target, name)
      if (!(name in target))
        return substitute(
          prefix + name,
          Object.keys(target).map(key => prefix + key),
        )
      const value: unknown = Reflect.get(target, name)
      const isData = Array.isArray(value) || value?.constructor === Object
      return isData ? observe(value as object, `${prefix}${name}.`, substitute) : value
    },
  })
}
