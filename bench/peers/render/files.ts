/** Input of a contender: texts by path in the testbed's folder. */
export type Files = Readonly<Record<string, string>>

/** Path of a file's content, beside the playbook of a tool that copies files. */
export const sourceOf = (path: string): string => `files/${path.slice(1).replaceAll('/', '-')}`

/** Returns a literal of JavaScript or Python. */
export const toLiteral = (value: unknown): string => JSON.stringify(value)
