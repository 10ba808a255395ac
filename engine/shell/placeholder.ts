/**
 * A secret or a late value that is joined to a string leaves a placeholder in it, such as `***`. This keeps such text
 * from reaching a host. In strict mode the conversion itself throws. A playbook may print a masked secret, so there the
 * conversion is only noted, and text with its placeholder is refused when it is given to a resource.
 */
const producedPlaceholders = new Map<string, string>()
let strict = false

export const isStrict = (): boolean => strict

/** Runs synchronous `work` in strict mode: converting a secret or a late value to a string throws. */
export function inStrictMode<T>(work: () => T): T {
  const before = strict
  strict = true
  try {
    return work()
  } finally {
    strict = before
  }
}

/** Returns `text`, which stands for `what` in a string. Throws in strict mode. */
export function placeholder(text: string, what: string): string {
  if (strict) throw conversionError(text, what)
  producedPlaceholders.set(text, what)
  return text
}

/** Throws if `text` contains a placeholder that this process has produced. */
export function refusePlaceholders(text: string): void {
  // A long row of asterisks is decoration, not a masked secret.
  for (const [mark, what] of producedPlaceholders)
    if (text.replace(/\*{7,}/g, '').includes(mark)) throw conversionError(mark, what)
}

const conversionError = (text: string, what: string): TypeError =>
  Object.assign(new TypeError(`${what} was converted to a string, so the host would get ${text}`), {
    next: `Use the tagged template text\`password=\${value}\`, or pass the value to a template or a command's env.`,
  })
