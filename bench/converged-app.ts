/**
 * Times a converged `up` of a lab with an app, beside another checkout's. That checkout builds a lab of one host, and
 * this one then takes it over. Needs root, a built mirror and an idle machine; under 5 minutes. Fails if the goal is missed.
 * node bench/converged-app.ts CHECKOUT [ROUNDS]
 */
import assert from 'node:assert'
import { join, resolve } from 'node:path'
import { writeFiles } from '../engine/testing/files.ts'
import { textOf } from '../kube/manifest/testing/objects.ts'
import { imageFiles, working } from '../test/support/apps/verdict-cases.ts'
import { oneHost, TestLab } from '../test/support/lab.ts'
import { figure, say } from '../test/support/log.ts'
import { runPlaybookOf } from '../test/support/release.ts'
import { changedIds, project } from '../test/support/run-playbook.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const [baseline, rounds = 9] = process.argv.slice(2)
assert(baseline, 'Name the checkout to compare with')
process.env.ANDAMIO_DOWNLOADS = 'off'
process.env.ANDAMIO_ACCELERATOR = 'none'

const lab = new TestLab({ name: 'bench', inventory: { hosts: oneHost, apps: { shop: './shop' } } })

/** A page, a server that gets no request, and a StatefulSet. */
const objects = ['sidecar-and-unused-port', 'fragile', 'headless'].flatMap(name => working[name] ?? [])
writeFiles(join(lab.folder, 'shop'), {
  Dockerfile: 'FROM debian:13-slim\nCOPY program /\nCMD ["perl", "/program"]\n',
  program: imageFiles.program,
  'all.yaml': textOf(objects),
})

async function measure(checkout: string): Promise<readonly Sample[]> {
  async function up() {
    const result = await runPlaybookOf(checkout, 'up', ['--inventory', lab.inventory, '--yes'], lab.env)
    assert.equal(result.exit, 0)
    return result
  }
  // The first run converges the lab, and the second one warms up.
  await up()
  await up()
  const samples: Sample[] = []
  for (let round = 0; round < Number(rounds); round++) {
    const result = await up()
    assert.deepEqual(changedIds(result), [])
    samples.push({ seconds: Math.round(result.seconds * 1000) / 1000 })
  }
  return samples
}

try {
  const samples = { release: await measure(resolve(baseline)), andamio: await measure(project) }
  for (const [name, runs] of Object.entries(samples)) say(`${name}: ${medianSeconds(runs)} s`)
  const title = 'A converged `up` with an app'
  figure(title, medianSeconds(samples.andamio) / medianSeconds(samples.release), { atMost: 1.1 }, 'times that')
  await saveResults({ cells: [{ cell: 'app-converged', title, commit: currentCommit(), samples }] })
} finally {
  await lab.end()
}
