import { relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Failure } from '../../report/events.ts'
import type { AnyResource } from '../../resource/resource.ts'
import { takeRoleWarnings } from '../../resources/call-site.ts'
import { cacheFolder } from '../../state/folders.ts'

/** A mistake in a playbook or role that the engine detects itself, as opposed to an exception in their code. */
export class PlaybookError extends Error {
  readonly next: string | undefined
  /** With `resource`, the error names the line that declared it. */
  constructor(message: string, next?: string, resource?: AnyResource) {
    super(message)
    if (resource?.site?.stack) this.stack = resource.site.stack
    this.name = 'PlaybookError'
    this.next = next
  }
}

const root = fileURLToPath(new URL('../../..', import.meta.url))
/** Folders of a checkout in which users write their own playbooks and roles; all others are the library. */
const userFolders = /^(roles[\\/]|(playbooks[\\/])?[^\\/]+$)/

/**
 * Describes a mistake in a user's playbook or role, with its file and line. Undefined if no such file is in the stack:
 * then the error is a bug of andamio.
 */
export function playbookFailure(error: unknown): (Failure & { readonly place?: string }) | undefined {
  if (!(error instanceof Error)) return undefined
  const place = placeInPlaybook(error.stack ?? '')
  if (place === undefined && !(error instanceof PlaybookError)) return undefined
  const { next = 'Fix that line, then run the same command again.' } = error as Partial<PlaybookError>
  return {
    code: 'playbook-invalid',
    message: place === undefined ? error.message : `${place}: ${error.message}`,
    ...(place === undefined ? {} : { place }),
    next,
  }
}

/** Returns the line of a playbook or role from which the caller was called, if there is one. */
export const callerLocation = (): string | undefined => placeInPlaybook(new Error().stack ?? '')

/** Returns the line that declared a resource, also in a role that is an npm package. */
export const declaredAt = ({ site }: AnyResource): string | undefined => placeInPlaybook(site?.stack ?? '', () => false)

/** Warns about likely mistakes in the user's roles that were evaluated so far, each with its line. */
export function reportRoleWarnings(run: { warnOnce(text: string): void }): void {
  for (const { text, stack } of takeRoleWarnings()) {
    const place = placeInPlaybook(stack)
    if (place !== undefined) run.warnOnce(`${place}: ${text}`)
  }
}

/** Folders of the npm packages that the inventory names as roles: their lines count as the user's. */
export const rolePackages = new Set<string>()

/** `at name (PATH:1:2)` or `at PATH:1:2`, but not evaluated code. A path may have parentheses, as `lab (1)` does. */
const framePattern =
  /^\s+at (async )?(?:(?!(?:async )?(?:file:)?\/).*? \()?((?:file:\/\/)?\/.*)(?<!>):(\d+):(\d+)\)?$/gm

/**
 * Returns the innermost stack line of the user's own code, e.g. `site.mjs:12:5`: not the library's, a package's or
 * Node's. The line that started the program and awaits its end does not count.
 */
function placeInPlaybook(stack: string, isOurs = isLibrary): string | undefined {
  const frames = [...stack.matchAll(framePattern)].map(([, isAsync, file = '', line, column]) => {
    const path = file.startsWith('file:') ? fileURLToPath(file.replace(/[?#].*$/, '')) : file
    return { path, line, column, isAsync: isAsync !== undefined, isOurs: isOurs(path) }
  })
  const found = frames.find(
    ({ isOurs, isAsync }, i) => !isOurs && (!isAsync || frames.slice(i + 1).some(caller => caller.isOurs)),
  )
  if (found === undefined) return undefined
  const fromHere = relative(process.cwd(), found.path)
  return `${fromHere.startsWith('..') ? found.path : fromHere}:${found.line}:${found.column}`
}

const isLibrary = (path: string): boolean =>
  (path.includes(`${sep}node_modules${sep}`) && ![...rolePackages].some(folder => path.startsWith(folder + sep))) ||
  path.startsWith(cacheFolder() + sep) ||
  (path.startsWith(root) && !userFolders.test(path.slice(root.length)))
