/** Reports lint errors and warnings at the points of a run where the user can act on them. */
import { AndamioError, isError, usageError } from '../../../engine/errors.ts'
import { requireConsent } from '../../../engine/play/consent/consent.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Failure, UnsentNotice } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { listLoadedNames } from '../../../kube/images/loaded.ts'
import { readText } from '../../../kube/manifest/read/files.ts'
import { assertNoMistakes } from '../../../kube/manifest/read/parsed.ts'
import { type Finding, keyOfAdvice, mergeRepeats, placeOf, wordFinding } from './finding.ts'
import { type AppImageUse, isLoaded } from './image-origins.ts'
import { findResourceShortage } from './resource-requests.ts'
import { findLocalhostImages, findUnavailableImages, selectExternalImages } from './unpullable-images.ts'

const listInvalid = (findings: readonly Finding[]): readonly Failure[] =>
  findings
    .filter(({ isInvalid }) => isInvalid)
    .map(finding => {
      const { message, next } = wordFinding(finding)
      return { code: 'manifest-invalid', message, place: placeOf(finding), next }
    })

const listValid = (findings: readonly Finding[]): readonly Finding[] => findings.filter(({ isInvalid }) => !isInvalid)

/** Downgrades an error to a warning if the cluster might resolve it but could not be queried. */
const downgradeUnconfirmed = (finding: Finding): Finding =>
  finding.isResolved && isError(finding) ? { ...finding, severity: 'warning', isUnconfirmed: true } : finding

const toNotice = (place: string, message: string, next: string, isFatal = false): UnsentNotice => ({
  type: 'notice',
  level: 'warning',
  finding: isFatal ? 'will-not-work' : 'advice',
  text: `${place}: ${message}\n${next}`,
  data: { place, message, next },
})

/** Sorts errors after warnings. */
const toNotices = (findings: readonly Finding[]): readonly UnsentNotice[] =>
  mergeRepeats(findings)
    .toSorted((one, other) => Number(isError(one)) - Number(isError(other)))
    .map(finding => {
      const { message, next } = wordFinding(finding)
      const notice = toNotice(placeOf(finding), message, next, isError(finding))
      return isError(finding) ? notice : { ...notice, entry: { kind: 'warning', key: keyOfAdvice(finding) } }
    })

/** Throws one error with all mistakes and invalid objects. The other findings are attached, since no run starts. */
export function throwFileErrors(
  mistakes: readonly Failure[],
  findings: readonly Finding[],
  warnings: readonly UnsentNotice[],
): void {
  const all = [...mistakes, ...listInvalid(findings)]
  try {
    assertNoMistakes([...new Map(all.map(mistake => [`${mistake.place} ${mistake.message}`, mistake])).values()])
  } catch (error) {
    const unread = readInvalidManifests(mistakes)
    const mayBeUnread = ({ missing }: Finding) => unread.some(words => missing?.every(word => words.has(word)))
    // An app's inventory entry supplies the object, from a file that cannot be read.
    const isSupplied = ({ missing: [kind, name] = [] }: Finding) =>
      mistakes.some(({ place }) => place?.toLowerCase().endsWith(`.${kind}s.${name}`.toLowerCase()))
    const known = listValid(findings).filter(finding => !mayBeUnread(finding) && !isSupplied(finding))
    if (error instanceof AndamioError) error.warnings = [...warnings, ...toNotices(known.map(downgradeUnconfirmed))]
    throw error
  }
}

/** Returns the words in each invalid manifest file, which may define an object that seems to be missing. */
function readInvalidManifests(mistakes: readonly Failure[]): readonly ReadonlySet<string>[] {
  const files = mistakes.flatMap(({ code, place = '' }) => (code.startsWith('manifest-') ? place.split(/:\d/, 1) : []))
  return [...new Set(files)].flatMap(file => {
    try {
      return new Set(readText(file).split(/[^\w./-]+/))
    } catch {
      return []
    }
  })
}

/** Warnings for images that nothing builds, keyed by image. */
type Unbuilt = ReadonlyMap<string, { readonly advice: UnsentNotice; readonly fix: string }>

/** If a registry lacks an unbuilt image, reports that finding, with the fix from `unbuilt`, instead of the advice. */
function report(run: Run, findings: readonly Finding[], unbuilt: Unbuilt = new Map()): void {
  const loaded = listLoadedNames(run.stateFolder)
  for (const [image, { advice }] of unbuilt)
    if (!isLoaded({ written: image }, loaded) && !findings.some(({ unknownImage }) => unknownImage === image))
      run.emit(advice)
  const withFixes = findings.map(finding => {
    const { fix } = unbuilt.get(finding.unknownImage ?? '') ?? {}
    return fix
      ? { ...finding, next: `Build it: add \`${fix}\` to the app's entry. Or correct its name or tag.` }
      : finding
  })
  for (const notice of toNotices(withFixes)) run.emit(notice)
}

/** For `--strict`. */
function refuseFatal({ options, lab }: Run, findings: readonly Finding[]): void {
  if (!options.strict) return
  const { length } = mergeRepeats(findings.filter(isError))
  if (length === 0) return
  throw usageError({
    code: 'app-will-not-work',
    message: `--strict stops the run, because ${counted(length, 'thing')} will not work`,
    place: lab.file,
    next: 'Fix what is listed above, or leave out --strict.',
  })
}

/** Containers can run pods that request more than their limits, as in every release. Returns whether they will have to. */
function overcommitIfNeeded(run: Run, objects: readonly AnyObject[], certainShortage: Failure | undefined): boolean {
  const { lab, provider } = run
  if (!provider.allowOvercommit) return false
  const shortage = certainShortage ?? findResourceShortage(lab, objects, false)
  if (!shortage) return false
  provider.allowOvercommit()
  const message =
    `The pods ${certainShortage ? 'request' : 'may request'} more memory than the workers have: ${shortage.cause}. ` +
    'They will be scheduled all the same, and killed if their worker runs out of memory'
  if (!hasHosts(run.hosts)) run.emit(toNotice(lab.file, message, shortage.next ?? ''))
  return true
}

/** New hosts lose nothing, and the verdict on the app says whether their memory was enough. */
const confirmOvercommit = (run: Run, shortage: Failure): Promise<void> =>
  requireConsent(
    run,
    {
      about: 'harmless',
      text: `${shortage.message}: ${shortage.cause}`,
      prompt: 'Create the hosts with too little memory for their pods?',
    },
    shortage,
  )

const step = (title: string, perform: Step['perform']): Step => defineStep({ title, perform })

/** For findings that depend on what earlier steps of the run have chosen. */
export const reportLate = (title: string, find: (run: Run) => readonly Finding[]): Step =>
  step(title, async run => {
    const findings = find(run)
    report(run, findings)
    refuseFatal(run, findings)
  })

/**
 * Returns two steps. `first` checks a new lab before the mirror is built, and fails on invalid objects or too small
 * hosts. An existing lab may have another version or larger hosts, so it only gets warnings; findings that depend on
 * its cluster are checked in `beforeApply`.
 */
export function reportFindings(
  findings: readonly Finding[],
  objects: readonly AnyObject[],
  images: readonly AppImageUse[] = [],
  unbuilt: Unbuilt = new Map(),
  findForNodes: (run: Run) => Promise<readonly Finding[]> = async () => [],
) {
  let isNew = false
  // An image under `pull:` is not among the unbuilt ones.
  const listUnpullable = (run: Run) =>
    findLocalhostImages(
      run,
      images.filter(({ written }) => unbuilt.has(written)),
      objects,
    )

  const first = step('Check the manifests against the inventory', async run => {
    isNew = !hasHosts(run.hosts)
    const certainShortage = findResourceShortage(run.lab, objects)
    const isOvercommitted = overcommitIfNeeded(run, objects, certainShortage)
    const shortage = isNew
      ? !certainShortage && !isOvercommitted && run.lab.apps && findResourceShortage(run.lab, objects, false)
      : certainShortage
    if (shortage) run.emit(toNotice(run.lab.file, `${shortage.message}: ${shortage.cause}`, shortage.next ?? ''))
    const inFiles = isNew
      ? [...(await findUnavailableImages(run, images)), ...listUnpullable(run), ...listValid(findings)]
      : findings.filter(({ isResolved }) => !isResolved)
    const known = [...inFiles, ...(await findForNodes(run))]
    report(run, known, isNew ? unbuilt : undefined)
    const fatalShortages = certainShortage && !isOvercommitted ? [certainShortage] : []
    if (isNew) assertNoMistakes([...listInvalid(findings), ...fatalShortages])
    refuseFatal(run, known)
    if (isNew && certainShortage) await confirmOvercommit(run, certainShortage)
  })

  const beforeApply = step('Check the manifests against the cluster', async run => {
    if (isNew) return
    const clusterDependent = [...listUnpullable(run), ...findings.filter(({ isResolved }) => isResolved)]
    const known =
      clusterDependent.length + selectExternalImages(run, images).length > 0
        ? await confirmWithCluster(run, clusterDependent, images)
        : []
    report(run, known, unbuilt)
    refuseFatal(run, known)
  })

  return { first, beforeApply }
}

/** The findings that the cluster does not resolve, and the images that it lacks and cannot pull. */
async function confirmWithCluster(
  run: Run,
  findings: readonly Finding[],
  images: readonly AppImageUse[],
): Promise<readonly Finding[]> {
  const session = await run.hosts.api(cluster).catch(() => undefined)
  if (session?.is === 'absent') return [...(await findUnavailableImages(run, images)), ...findings]
  // The next step reports a cluster that does not answer.
  if (session?.is !== 'present') return findings.map(downgradeUnconfirmed)
  const { reader } = session.state
  const lookUp = async (finding: Finding) => ((await finding.isResolved?.(reader)) ? [] : [finding])
  const results = await Promise.all([
    findUnavailableImages(run, images, reader).catch(() => []),
    ...findings.map(finding => lookUp(finding).catch(() => [downgradeUnconfirmed(finding)])),
  ])
  return results.flat()
}
