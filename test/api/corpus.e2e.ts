/**
 * Plans public folders of manifests unchanged, and compares each object with kubectl's reading. Runs against a real API
 * server, without a route to other machines. Needs root, the mirror's programs, and kustomize or kubectl in the PATH.
 * npm run e2e -- corpus FOLDER [PATTERN]; support/corpus.ts describes the folder.
 */

import assert from 'node:assert'
import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { afterAll, test } from 'vitest'
import { type AnyObject, refOf, showRef } from '../../kube/api/objects.ts'
import { readManifests } from '../../kube/manifest/read/sources.ts'
import { explain, labWith, listFolders, nameOf, readWithKubectl } from '../support/corpus.ts'
import { figure, say } from '../support/log.ts'
import { Cluster } from '../support/manifests/cluster.ts'
import { minutes } from '../support/step.ts'

const cluster = await Cluster.start()

async function countDifferences(folder: string, expected: readonly AnyObject[]): Promise<number> {
  const { objects } = await readManifests([folder])
  const different = expected.filter((object, index) => !isDeepStrictEqual(object, objects[index]?.object))
  different.push(...objects.slice(expected.length).map(({ object }) => object))
  for (const object of different) say(`DIFFERS: ${nameOf(folder)}: ${showRef(refOf(object))}`)
  return different.length
}

async function isPlanned(folder: string, expected: readonly AnyObject[], project?: string): Promise<boolean> {
  try {
    const plan = await cluster.check(await labWith(folder, project))
    for (const { kind, metadata } of expected) {
      const isListed = plan.some(line => line.startsWith(`manifest ${kind} `) && line.includes(`${metadata.name}: `))
      assert(isListed, `the plan has ${kind} ${metadata.name}`)
    }
    return true
  } catch (error) {
    say(`NOT PLANNED ${project ? 'with its project' : 'alone'}: ${nameOf(folder)}: ${explain(error)}`)
    return false
  }
}

async function measure(): Promise<void> {
  const folders = listFolders()
  const count = { accepted: 0, ofCourses: 0, alone: 0, withProject: 0, objects: 0, different: 0 }
  for (const folder of folders) {
    const expected = await readWithKubectl(cluster, folder)
    say(`${nameOf(folder)}: ${expected ? `${expected.length} objects` : 'kubectl refuses it'}`)
    if (!expected) continue
    count.accepted++
    count.objects += expected.length
    count.different += await countDifferences(folder, expected)
    if (nameOf(folder).startsWith('course/')) count.ofCourses++
    if (await isPlanned(folder, expected)) count.alone++
    // A placeholder such as PROJECT/IMAGE needs the Dockerfile beside the folder.
    else if (await isPlanned(folder, expected, dirname(folder))) count.withProject++
  }
  say(
    `${count.alone} are planned with \`manifests:\` alone, ${count.withProject} more with their parent as \`folder:\``,
  )
  figure(`folders that kubectl accepts, of ${folders.length}`, count.accepted, { atLeast: 150 }, '')
  figure('from course projects', (100 * count.ofCourses) / count.accepted, { atLeast: 50 }, '%')
  figure('planned unchanged', (100 * (count.alone + count.withProject)) / count.accepted, { atLeast: 98 }, '%')
  figure(`objects that differ from kubectl's reading, of ${count.objects}`, count.different, { atMost: 0 }, '')
}

test('every folder is read and planned', measure, minutes(60))

afterAll(() => cluster.stop())
