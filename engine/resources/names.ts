/** Returns an absolute path in normal form without control characters, which is unambiguous in reports. */
export function checkPath(path: string): string {
  const normal = /^(\/[^/\0-\x1f\x7f]+)+$/.test(path) && !/\/\.\.?(\/|$)/.test(path)
  if (!normal) throw new TypeError(`not an absolute path in normal form: ${JSON.stringify(path)}`)
  return path
}

/** Throws unless `name` matches `pattern`; `what` describes it in the error. */
export function checkName(what: string, name: string, pattern: RegExp): string {
  if (name === undefined || !pattern.test(name))
    throw new TypeError(`not ${/^[aeio]/.test(what) ? 'an' : 'a'} ${what}: ${JSON.stringify(name)}`)
  return name
}

/** Returns an octal mode of four digits, as `0644`. */
export const checkMode = (mode: string): string => checkName('mode of four octal digits', mode, /^[0-7]{4}$/)

/**
 * Returns `user:group`, each a name or a number. The default group has the user's name or number, as with `useradd`.
 */
export function ownerPair(owner: string | number): string {
  const [user, group] = String(owner).split(':')
  return checkName('owner', `${user}:${group ?? user}`, /^\w[\w.@-]*\$?:\w[\w.@-]*\$?$/)
}
