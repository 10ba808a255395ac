/**
 * Compares a rootless lab with a release's lab as root, in three pairs: a new lab of one host, and a converged `up`.
 * Needs root and an idle machine; 15 minutes.
 *
 *   npx tsx bench/rootless.ts RELEASE_FOLDER     a checkout after `npm ci`
 */
import assert from 'node:assert'
import { join, resolve } from 'node:path'
import { cacheFolder } from '../engine/play/folders.ts'
import { sh } from '../engine/shell/sh.ts'
import { withBuiltImage } from '../kube/images/build.ts'
import { imageContext } from '../kube/images/context.ts'
import { buildEnvironmentOf } from '../lab/steps/sources/mirror.ts'
import { mirrorSteps } from '../mirror/steps.ts'
import { oneHost, TestLab } from '../test/support/lab.ts'
import { defineOrdinaryUser, runScript } from '../test/support/ordinary-user.ts'
import { changedIds, runPlaybook } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

const [release = assert.fail('Missing argument: RELEASE_FOLDER')] = process.argv.slice(2)
const user = defineOrdinaryUser(mirrorSteps)
const inventory = { hosts: oneHost }

const defineRow = (cell: string, title: string) => ({
  cell,
  title,
  commit: currentCommit(),
  samples: { andamio: [] as Sample[], release: [] as Sample[] },
})
const [first, converged] = [defineRow('rootless-new', 'a new lab'), defineRow('rootless-up', 'a converged `up`')]

async function measureLab(version: 'andamio' | 'release'): Promise<void> {
  const lab = new TestLab({ name: 'bench', inventory, user: version === 'andamio' ? user : undefined })
  const within = [...lab.within, ...(version === 'release' ? ['env', '-C', resolve(release)] : [])]
  const up = (...args: readonly string[]) => runPlaybook('up', ['--inventory', lab.inventory, ...args], {}, within)
  try {
    await runScript([], sh`chown -R --reference ${version === 'andamio' ? user.home : '/'} ${lab.folder}`)
    // Warm-up: the first run bundles the sources.
    await up('--check')
    for (const row of [first, converged, converged]) {
      const before = systemCpuSeconds()
      const result = await up()
      assert.equal(result.exit, 0, `exit status of up by ${version}`)
      if (row === converged) assert.deepEqual(changedIds(result), [])
      row.samples[version].push({ seconds: result.seconds, cpuSeconds: systemCpuSeconds() - before })
    }
  } finally {
    await lab.end()
  }
}

/** Builds the probe image in advance, so that no measurement includes it. */
async function shareProbeImage(): Promise<void> {
  const environment = buildEnvironmentOf({ lab: { source: 'mirror' }, emit() {}, signal: new AbortController().signal })
  await withBuiltImage(imageContext('probe', 'linux/amd64'), async () => undefined, environment)
  const cache = join(user.home, '.cache/andamio')
  await runScript(
    [],
    sh`cp -r ${join(cacheFolder(), 'images')} ${cache}; chown -R --reference ${cache} ${cache}/images`,
  )
}

await user.create()
try {
  await shareProbeImage()
  for (let pair = 0; pair < minRounds; pair++)
    for (const version of pair % 2 ? (['release', 'andamio'] as const) : (['andamio', 'release'] as const))
      await measureLab(version)
} finally {
  await user.remove()
}
for (const { title, samples } of [first, converged]) {
  const [ours, theirs] = [medianSeconds(samples.andamio), medianSeconds(samples.release)]
  console.log(`${title}: ${ours.toFixed(1)} s, ${(ours / theirs).toFixed(2)} times the release`)
}
await saveResults({ cells: [first, converged] })
await writePerformancePage()
