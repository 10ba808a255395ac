import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Check } from '../../../engine/play/checks.ts'
import type { Run } from '../../../engine/play/run.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { variantOf } from '../variants.ts'
import { brokerLog } from './broker-log.ts'
import { clientChecks, expectClientSuccess, listed } from './client.ts'
import { balanced } from './connections.ts'
import { demoScenes } from './demo.ts'
import { allRestarted, downloaded, onStorageHost, seenBySecondClient, workerLost } from './lost.ts'
import { mounted, replacement, volume } from './replaced.ts'
import { scaled } from './scaled.ts'
import { deployments, imagesAvailable, placement, services } from './services.ts'
import { sharedPlace } from './stored.ts'
import { FileManagerFixture, type TestFile, testFiles, withOutcome } from './visit.ts'

type Lab = CheckedLab<{ readonly variant: string }>

/** One fixture shared by all checks of a run, so that they find each other's files. */
const visits = new WeakMap<Lab, Promise<FileManagerFixture>>()

function visitTo(lab: Lab, files?: readonly TestFile[]): Promise<FileManagerFixture> {
  const known = visits.get(lab)
  if (known) return known
  const variant = variantOf(lab.vars.variant)
  if (!variant) throw new Error('a lab without a file manager has no checks of it')
  const visit = FileManagerFixture.open(lab.run, variant, files)
  visits.set(lab, visit)
  return visit
}

/**
 * In the order in which they depend on each other. Checks of the shared storage run only for the variant that has it.
 */
export async function checks(lab: Lab): Promise<readonly Check[]> {
  const visit = await visitTo(lab)
  lab.atEnd(() => visit.close())
  const onlyShared = (...list: readonly Check[]): readonly Check[] => (visit.variant.shared ? list : [])
  const list = [
    imagesAvailable(visit),
    deployments(visit),
    placement(visit),
    services(visit),
    ...onlyShared(volume(visit)),
    brokerLog(visit),
    ...onlyShared(mounted(visit)),
    ...clientChecks(visit),
    ...onlyShared(onStorageHost(visit)),
    seenBySecondClient(visit),
    downloaded(visit),
    balanced(visit),
  ]
  return list.map(withOutcome)
}

/** Checks that delete, stop and restart what users rely on. */
export async function disruptiveChecks(lab: Lab): Promise<readonly Check[]> {
  const visit = await visitTo(lab)
  if (!visit.variant.shared) return []
  return [...replacement(visit), workerLost(visit), allRestarted(visit), scaled(visit)].map(withOutcome)
}

/** The presentation. Throws `files-there` if the file manager has other files with these names. */
export async function demo(lab: Lab): Promise<readonly Check[]> {
  const visit = await visitTo(lab, testFiles())
  // Only files of earlier demos are overwritten and removed.
  let ownsFiles = false
  lab.atEnd(() => visit.close({ keep: lab.keep || !ownsFiles }))
  const conflicts = await findConflictingFiles(visit)
  if (conflicts.length > 0) throw filesExistError(lab.run, conflicts)
  ownsFiles = true
  return demoScenes(visit)
}

/** Names of the demo's files that the file manager has with other contents. */
async function findConflictingFiles(visit: FileManagerFixture): Promise<readonly string[]> {
  const { node, files } = visit
  const existing = new Set(listed(await expectClientSuccess(visit, node, ['lls'])))
  const taken = files.filter(({ name }) => existing.has(name))
  if (taken.length > 0)
    await expectClientSuccess(
      visit,
      node,
      taken.map(({ name }) => `download ${name}`),
      'earlier',
    )
  const folder = await visit.place('earlier')
  const contents = await Promise.all(taken.map(({ name }) => readFile(join(folder, name), 'utf8')))
  return taken.filter(({ content }, index) => content !== contents[index]).map(({ name }) => name)
}

function filesExistError(run: Run, names: readonly string[]): AndamioError {
  const { host, folder } = sharedPlace(run)
  const remove = `${commandFor(run.lab, 'ssh', host)} -- sudo rm ${names.map(name => `${folder}/${name}`).join(' ')}`
  return new AndamioError({
    code: 'files-there',
    message: `The file manager has ${names.join(', ')} already, with other contents than the demo's`,
    next: `The demo would overwrite them. Download them if you need them, then remove them and run it again: ${remove}`,
  })
}
