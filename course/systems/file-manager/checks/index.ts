import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { AndamioError } from '../../../../engine/errors.ts'
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import type { Check } from '../../../../engine/play/steps/checks.ts'
import type { CheckedLab } from '../../../../kube/systems/system.ts'
import { variantOf } from '../variants.ts'
import { brokerLog } from './broker-log.ts'
import { clientChecks, expectClientSuccess, remoteFileNames } from './client.ts'
import { loadBalancing } from './connections.ts'
import { demoScenes } from './demo.ts'
import { allRestarted, downloaded, onStorageHost, seenBySecondClient, workerLost } from './durability.ts'
import { FileManagerFixture, failOnClientError, type TestFile, testFiles } from './fixture.ts'
import { mounted, replacement, volume } from './replacement.ts'
import { scaled } from './scaling.ts'
import { deployments, imagesAvailable, placement, services } from './services.ts'
import { sharedStorageLocation } from './storage.ts'

type Lab = CheckedLab<{ readonly variant: string }>

/** One fixture shared by all checks of a run, so that they find each other's files. */
const fixtures = new WeakMap<Lab, Promise<FileManagerFixture>>()

function getFixture(lab: Lab, files?: readonly TestFile[]): Promise<FileManagerFixture> {
  const known = fixtures.get(lab)
  if (known) return known
  const variant = variantOf(lab.vars.variant)
  if (!variant) throw new Error('a lab without a file manager has no checks of it')
  const fixture = FileManagerFixture.open(lab.run, variant, files)
  fixtures.set(lab, fixture)
  return fixture
}

/**
 * In the order in which they depend on each other. Checks of the shared storage run only for the variant that has it.
 */
export async function checks(lab: Lab): Promise<readonly Check[]> {
  const fixture = await getFixture(lab)
  lab.atEnd(() => fixture.close())
  const onlyShared = (...list: readonly Check[]): readonly Check[] => (fixture.variant.shared ? list : [])
  const list = [
    imagesAvailable(fixture),
    deployments(fixture),
    placement(fixture),
    services(fixture),
    ...onlyShared(volume(fixture)),
    brokerLog(fixture),
    ...onlyShared(mounted(fixture)),
    ...clientChecks(fixture),
    ...onlyShared(onStorageHost(fixture)),
    seenBySecondClient(fixture),
    downloaded(fixture),
    loadBalancing(fixture),
  ]
  return list.map(failOnClientError)
}

/** Checks that delete, stop and restart what users rely on. */
export async function disruptiveChecks(lab: Lab): Promise<readonly Check[]> {
  const fixture = await getFixture(lab)
  if (!fixture.variant.shared) return []
  return [...replacement(fixture), workerLost(fixture), allRestarted(fixture), scaled(fixture)].map(failOnClientError)
}

/** The presentation. Throws `files-there` if the file manager has other files with these names. */
export async function demo(lab: Lab): Promise<readonly Check[]> {
  const fixture = await getFixture(lab, testFiles())
  // Only files of earlier demos are overwritten and removed.
  let ownsFiles = false
  lab.atEnd(() => fixture.close({ keep: lab.keep || !ownsFiles }))
  const conflicts = await findConflictingFiles(fixture)
  if (conflicts.length > 0) throw filesExistError(lab.run, conflicts)
  ownsFiles = true
  return demoScenes(fixture)
}

/** Names of the demo's files that the file manager has with other contents. */
async function findConflictingFiles(fixture: FileManagerFixture): Promise<readonly string[]> {
  const { node, files } = fixture
  const existing = new Set(remoteFileNames(await expectClientSuccess(fixture, node, ['lls'])))
  const taken = files.filter(({ name }) => existing.has(name))
  if (taken.length > 0)
    await expectClientSuccess(
      fixture,
      node,
      taken.map(({ name }) => `download ${name}`),
      'earlier',
    )
  const folder = await fixture.ensureSubfolder('earlier')
  const contents = await Promise.all(taken.map(({ name }) => readFile(join(folder, name), 'utf8')))
  return taken.filter(({ content }, index) => content !== contents[index]).map(({ name }) => name)
}

function filesExistError(run: Run, names: readonly string[]): AndamioError {
  const { host, folder } = sharedStorageLocation(run)
  const remove = `${commandFor(run.lab, 'ssh', host)} -- sudo rm ${names.map(name => `${folder}/${name}`).join(' ')}`
  return new AndamioError({
    code: 'files-there',
    message: `The file manager has ${names.join(', ')} already, with other contents than the demo's`,
    next: `The demo would overwrite them. Download them if you need them, then remove them and run it again: ${remove}`,
  })
}
