/** Input of a contender: file contents, keyed by path in the testbed's folder. */
export type Files = Readonly<Record<string, string>>

/** The local source of a file that a tool copies to `path`, relative to the tool's playbook. */
export const sourceOf = (path: string): string => `files/${path.slice(1).replaceAll('/', '-')}`

/** Returns a literal of JavaScript or Python. */
export const toLiteral = (value: unknown): string => JSON.stringify(value)
