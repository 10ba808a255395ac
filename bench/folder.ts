/**
 * The guide's "Build, upload, restart" with `prune`, for 1,000 and 10,000 files on a native host, beside the same steps
 * with `rsync --delete`. Needs root and rsync. Saves the runs, and fails if ten times the files take over 12 times as long.
 * node bench/folder.ts [ROUNDS]
 */
import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { sh } from '../engine/shell/sh.ts'
import { writeFiles } from '../engine/testing/files.ts'
import { guideFiles } from '../test/support/ansible/guide.ts'
import { startNativeHosts } from '../test/support/native-host.ts'
import { createLinkedProject } from '../test/support/steps/release.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

const rounds = Number(process.argv[2] ?? minRounds)
const sizes = [1000, 10_000]
const phases = ['first', 'converged'] as const
const [filesPerFolder, fileBytes, maxRatio] = [100, 2048, 12]

const { hosts, sshConfig, remove } = await startNativeHosts(['h1'])
const [host] = hosts
const project = await createLinkedProject()

const ssh = sh`ssh -F ${sshConfig}`
const rsync = sh`[ -d dist ] || npm run build
changes=$(rsync -ai --delete -e ${ssh} --rsync-path 'sudo rsync' dist/ h1:/srv/app/)
[ -z "$changes" ] || ssh -F ${sshConfig} h1 sudo systemctl restart app`
const contenders = { andamio: 'node deploy.mjs -i lab.yaml', rsync }

function writeProject(size: number): void {
  const sources = Array.from({ length: size }, (_, index) => [
    `src/package-number-${Math.floor(index / filesPerFolder)}/some-module-file-${index}.js`,
    `// ${index}`.padEnd(fileBytes),
  ])
  const inventory = { lab: 'folder', provider: 'static', static: { sshConfig }, hosts: { h1: { groups: ['web'] } } }
  writeFiles(join(project.folder, `${size}`), {
    'deploy.mjs': guideFiles['deploy.mjs']?.replace("from: 'dist'", '$&, prune: true') ?? '',
    'package.json': JSON.stringify({ scripts: { build: 'cp -rT src dist' } }),
    'lab.yaml': JSON.stringify({ ...inventory, groups: { web: {} } }),
    ...Object.fromEntries(sources),
  })
}

async function run(size: number, script: string): Promise<string> {
  const cwd = join(project.folder, `${size}`)
  const env = { ...process.env, XDG_STATE_HOME: join(cwd, 'state') }
  return (await promisify(execFile)('sh', ['-ec', script], { cwd, env, maxBuffer: 2 ** 26 })).stdout.trimEnd()
}

const hashTree = 'find . -type f | LC_ALL=C sort | xargs sha256sum | sha256sum'
const readInvocation = () => host.sh('systemctl show -P InvocationID app')

/** Only a first run may restart the unit, and it must leave an exact copy. */
async function measure(size: number, script: string, isFirst: boolean): Promise<Sample> {
  if (isFirst)
    await Promise.all([run(size, 'rm -rf dist'), host.sh('rm -rf /srv/app; mkdir /srv/app; touch /srv/app/old')])
  const [before, began] = [await readInvocation(), performance.now()]
  await run(size, script)
  const seconds = Math.round(performance.now() - began) / 1000
  assert.equal((await readInvocation()) !== before, isFirst, 'whether the unit was restarted')
  if (isFirst) assert.equal(await host.sh(`cd /srv/app; ${hashTree}`), await run(size, `cd src; ${hashTree}`))
  return { seconds }
}

try {
  await host.sh('apt-get -qq update; apt-get -qq install --no-install-recommends rsync')
  for (const size of [1, ...sizes]) writeProject(size)
  // Builds the bundle of the sources.
  await run(1, contenders.andamio)
  const results = sizes.flatMap(size => phases.map(phase => ({ size, phase, samples: {} as Record<string, Sample[]> })))
  for (let round = 0; round < rounds; round++)
    for (const [name, script] of Object.entries(contenders))
      for (const { size, phase, samples } of results) {
        const sample = await measure(size, script, phase === 'first')
        samples[name] = [...(samples[name] ?? []), sample]
        console.log(`${name}, ${size} files, ${phase}: ${sample.seconds} s`)
      }
  for (const phase of phases) {
    const [small = 0, large = 0] = results.flatMap(each =>
      each.phase === phase ? medianSeconds(each.samples.andamio) : [],
    )
    console.log(`${phase}: ${small} s and ${large} s, ratio ${(large / small).toFixed(1)}, goal at most ${maxRatio}`)
    if (large > maxRatio * small) process.exitCode = 1
  }
  const cells = results.map(({ size, phase, samples }) => ({
    cell: `folder-${size}-${phase}`,
    title: `Build, upload and restart with ${size.toLocaleString('en')} files and prune: ${phase} run`,
    commit: currentCommit(),
    samples,
  }))
  await saveResults({ cells, versions: { rsync: /[\d.]+/.exec(await run(1, 'rsync --version'))?.[0] ?? '' } })
  await writePerformancePage()
} finally {
  await Promise.all([remove(), project.remove()])
}
