/**
 * After random edits of manifests, the cluster equals a fresh install of the last files. Each sequence has 4 runs of 4
 * edits. Every run must do what check predicts, prune nothing that a file names, and leave nothing for a second run.
 * The API server is real; no controller runs, so nothing is waited for. Needs root and the mirror's programs.
 * npm run e2e -- edits [SEQUENCES [FIRST_SEED]]
 */
import { afterAll, afterEach, expect, test } from 'vitest'
import { type AnyObject, refOf, showRef } from '../../kube/api/objects.ts'
import { differences } from '../../kube/manifest/differences.ts'
import { withField } from '../../kube/manifest/normalize.ts'
import { crd, documentsOf, namespace, objectOf } from '../../kube/manifest/testing/objects.ts'
import { labObjects } from '../../roles/manifests/role.ts'
import { say } from '../support/log.ts'
import { appOf, Cluster, type Lab, viewOfLab } from '../support/manifests/cluster.ts'
import { noteGroup, Project } from '../support/manifests/edits.ts'
import { inBatches } from '../support/step.ts'

const [sequences = 200, firstSeed = 1] = process.argv.slice(2).map(Number)
const [runs, editsPerRun, sideBySide] = [4, 4, 50]
const cluster = await Cluster.start({ controllers: false })
const base = appOf(
  'base',
  documentsOf([namespace('edits'), crd(noteGroup), objectOf('v1', 'ServiceAccount', 'default')]),
  { namespace: 'edits' },
)

/** What two fresh installs differ in, too, and the counters of changes. */
const incidental = /^spec\.clusterIP|controller-uid$|kube-api-access|revisions?$|template\.generation$/

/** All objects of the projects by name; also those that no file names. */
async function snapshot(lab: Lab): Promise<ReadonlyMap<string, AnyObject>> {
  const catalog = labObjects(viewOfLab(lab))
  const found = (await cluster.listObjects()).filter(({ metadata }) => /^seed\d+-n\d+$/.test(metadata.name))
  const entries = found.map(refOf).map(async ref => {
    const live = (await cluster.api.find(ref)) as AnyObject
    return [showRef(ref), catalog.autoscalerOf(ref) ? withField(live, ['spec', 'replicas'], undefined) : live] as const
  })
  return new Map(await Promise.all(entries))
}

/** An object that a file names keeps its uid, unless the run said that it replaces it. */
async function convergeEdits(lab: Lab): Promise<readonly string[]> {
  const { objects } = labObjects(viewOfLab(lab))
  const readUids = () => Promise.all(objects.map(async ({ ref }) => (await cluster.api.find(ref))?.metadata.uid))
  const [before, changes, after] = [await readUids(), await cluster.converge(lab), await readUids()]
  const isReplaced = (id: string) => changes.includes(`manifest ${id}: object "applied" -> "replaced"`)
  const lost = objects.filter(({ id }, index) => before[index] && before[index] !== after[index] && !isReplaced(id))
  expect(
    lost.map(({ id }) => id),
    'deleted objects',
  ).toEqual([])
  return changes
}

/** Returns how the edited projects differ from a fresh install. */
async function runSequences(seeds: readonly number[]): Promise<readonly string[]> {
  const projects = seeds.map(seed => new Project(seed))
  const lab = (): Lab => ({ systems: [base, ...projects.flatMap(project => project.apps())] })
  await cluster.up(lab())
  for (let run = 0; run < runs; run++) {
    for (const project of projects) for (let edit = 0; edit < editsPerRun; edit++) project.edit()
    const changes = await convergeEdits(lab())
    say(`${changes.length} changes, ${changes.filter(line => line.endsWith('"replaced"')).length} of them replacements`)
  }
  const edited = await snapshot(lab())
  await cluster.up({ systems: [base] })
  expect([...(await snapshot({})).keys()], 'objects before the fresh install').toEqual([])
  await cluster.up(lab())
  const fresh = await snapshot(lab())
  expect([...edited.keys()].sort(), 'objects').toEqual([...fresh.keys()].sort())
  return [...edited].flatMap(([name, object]) =>
    differences(object, fresh.get(name) as AnyObject)
      .filter(({ attribute }) => !incidental.test(attribute))
      .map(difference => `${name}: ${JSON.stringify(difference)}`),
  )
}

for (const seeds of inBatches(sequences, sideBySide, firstSeed)) {
  test(`seeds ${seeds[0]} to ${seeds.at(-1)} converge`, async () => {
    expect(await runSequences(seeds), 'differences from a fresh install').toEqual([])
  })
}

afterEach(() => cluster.up({ systems: [base] }))
afterAll(() => cluster.stop())
