// The teacher's inventory, used as the template for each submission's lab.
import { rmSync } from 'node:fs'
import { hostname } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { parseDocument } from 'yaml'
import { usageError } from '../../../../engine/errors.ts'
import { openInventory } from '../../../../engine/inventory/load.ts'
import { writeFileAtomically } from '../../../../engine/state/atomic.ts'
import { hashOf } from '../../../../engine/state/hash.ts'
import { visitLeaves } from '../../../../kube/manifest/read/parsed.ts'
import { builtinFolder } from '../../../../lab/identity/builtin-inventories.ts'

export interface LabInventory {
  /** The lab's name. It is derived from the marks folder, so the next run finds a lab left by a killed run. */
  readonly lab: string
  readonly file: string
  /** Shown in results. */
  readonly title: string
  /** Hash of the inventory's values. */
  readonly hash: string
  readonly isBilled: boolean
  readonly hasPriceLimit: boolean
  write(apps?: object): void
  remove(): void
}

/** Settings that rule out grading, as patterns of `FIELD=VALUE`, each with its reason. */
const unsupportedSettings: readonly (readonly [RegExp, string])[] = [
  [/^provider=static$|^vagrant\.folder=/, "its hosts outlive the lab, and would keep a student's files"],
  [/^provider=docker$/, 'a privileged pod on a Docker host is root on this machine'],
  [/^apps\./, 'every student would get points for its apps'],
  [/^protect=true$/, 'a protected lab cannot be removed'],
  [/^manualCluster=true$/, 'it creates no cluster'],
  [/\.passwordFile=.|\.secret=.|\.images\.registry=./, "a student's pod could read these credentials on its host"],
]

/** `marks` is the real path of the marks folder. Throws a usage error. */
export async function openLabInventory(given: string, marks: string): Promise<LabInventory> {
  const { text } = await openInventory(given, { cwd: process.cwd(), builtinFolder })
  const document = parseDocument(text, { merge: true })
  const invalidInventory = (cause: string) =>
    usageError({
      code: 'inventory-invalid',
      message: 'Submissions cannot be graded on this inventory',
      place: given,
      cause,
      next: 'Fix this in a copy of the inventory, or use --inventory single.',
    })
  if (document.errors[0] || !document.has('hosts'))
    throw invalidInventory(document.errors[0]?.message ?? 'it has no hosts')
  visitLeaves(document.toJS(), (value, path) => {
    const [, why] = unsupportedSettings.find(([pattern]) => pattern.test(`${path.join('.')}=${value}`)) ?? []
    if (why) throw invalidInventory(`${path.join('.')}: ${why}`)
  })
  const lab = `grade-${hashOf([hostname(), marks]).slice(0, 8)}`
  document.set('lab', lab)
  // The sample application is the solution of a shipped rubric.
  if (document.hasIn(['vars', 'file-manager'])) document.deleteIn(['vars', 'file-manager'])
  // The paths in an inventory are relative to its file, so the copy goes beside it. Built-in ones have no paths.
  const file = join(/[/\\.]/.test(given) ? dirname(resolve(given)) : marks, `.${lab}.yaml`)
  return {
    lab,
    file,
    title: `lab ${lab} (${basename(given)})`,
    hash: hashOf([JSON.stringify({ ...document.toJS(), lab: undefined })]),
    isBilled: document.toJS().provider === 'ec2',
    hasPriceLimit: document.toJS().ec2?.mostPerHour !== undefined,
    write(apps) {
      const copy = document.clone()
      if (apps) copy.set('apps', apps)
      writeFileAtomically(file, copy.toString({ lineWidth: 0 }))
    },
    remove: () => rmSync(file, { force: true }),
  }
}
