/** Add-ons come from a stand-in for their makers' servers, through faults of the network. Scripts stand in for the programs. Needs root. */
import { join } from 'node:path'
import { afterAll, beforeEach, expect, test } from 'vitest'
import { runProgram } from '../../engine/process/run.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { minGoVersion } from '../../mirror/go-toolchain.ts'
import { addOns } from '../../mirror/releases/add-ons.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { scriptFor } from '../../mirror/testing/add-on-programs.ts'
import { buildOptions } from '../../mirror/testing/fixtures.ts'
import { say } from '../support/log.ts'
import { createBriefFaults, lasting } from '../support/network-faults.ts'
import { startReleaseServer } from '../support/release-server.ts'

suiteNeeds('root', 'buildah', 'script')
const server = await startReleaseServer()
afterAll(server.stop)
const home = useEmptyFolder()

beforeEach(async () => {
  server.setFault()
  for (const { release } of addOns) {
    writeProgram(home, 'program', scriptFor(release))
    await server.publish(release, () => join(home, 'program'))
  }
})

/** Runs a command with an empty cache, and a Go that compiles nothing. */
async function run(command: readonly string[]) {
  writeProgram(
    home,
    'go',
    `case "$*" in *-json*) echo {} ;; env*GOVERSION) echo go${minGoVersion} ;; *) exit 1 ;; esac`,
  )
  const env = {
    ...process.env,
    XDG_CACHE_HOME: home,
    XDG_STATE_HOME: join(home, 'state'),
    PATH: `${home}:${process.env.PATH}`,
  }
  const { code, stdout, stderr } = await runProgram('env', [...server.within, ...command], { env })
  return { exit: code, output: (stdout + stderr).replace(/\s+/g, ' ') }
}

const andamio = [process.execPath, 'playbooks/lib/cli.mjs']
const evaluate = (script: string): readonly string[] => [
  ...[process.execPath, '--input-type=module', '--eval'],
  `import { cacheFolder } from './engine/state/folders.ts'
const options = { cacheFolder: cacheFolder(), emit: ({ text }) => text && console.log(text), signal: new AbortController().signal }
${script}`,
]
const download = evaluate(`import { addOns, downloadAddOns } from './mirror/releases/add-ons.ts'
import { createRetryOffer } from './mirror/releases/downloads.ts'
await downloadAddOns(addOns, { ...options, offerRetry: createRetryOffer(options.signal, {}, 1) })`)

test.each(createBriefFaults())('everything is downloaded from a server that %s', async (_, fault) => {
  server.setFault(fault)
  expect(await run(download)).toEqual({
    exit: 0,
    output: expect.stringContaining('Downloaded and verified 4 releases'),
  })
})

test('a terminal offers another attempt, and goes on without an answer', async () => {
  server.setFault(lasting(600, (_, response) => response.writeHead(429, { 'retry-after': '3600' }).end()))
  // The FIFO holds one answer, and never ends.
  const keys = join(home, 'keys')
  const typing = sh`mkfifo ${keys}; exec 3<>${keys}; echo yes >&3; script -qec ${sh`${download}`} /dev/null <&3`
  const { exit, output } = await run(['sh', '-ec', typing])
  say(output)
  expect([exit, output]).toEqual([0, expect.stringMatching(/again\?.*Trying again.*again\?.*compiled instead/)])
})

/** Builds images as `up` does, and prints the files of their top layers. */
const buildImages = (paths: readonly string[], base = '') =>
  run(
    evaluate(`import { execFileSync } from 'node:child_process'
import { withBuiltImage } from './kube/images/build.ts'
import { imageContext } from './kube/images/context.ts'
import { releasedBuildOf } from './kube/images/released.ts'
import { buildEnvironmentOf } from './lab/steps/sources/mirror.ts'
const environment = { ...buildEnvironmentOf({ ...options, lab: { source: 'mirror' } }), baseFolder: async () => ${JSON.stringify(base)} }
const list = async ({ blobs }) => console.log(String(execFileSync('tar', ['-tvf', blobs.at(-1).file])))
for (const path of ${JSON.stringify(paths)}) await withBuiltImage(releasedBuildOf(imageContext(path, 'linux/amd64')), list, environment)`),
  )

test('the images of metrics-server and MetalLB are built without a compiler', async () => {
  const output = expect.stringMatching(/-rwxr-xr-x.* metrics-server .*-rwxr-xr-x.* controller .*-rwxr-xr-x.* speaker/)
  expect(await buildImages(addOns.slice(1).map(({ image }) => image))).toEqual({ exit: 0, output })
})

test("Traefik's image has the download on top of the mirror's Debian", async () => {
  const steps = stepsForBase('docker.io/library/debian:13-slim')
  await buildMirror(buildOptions(cacheFolder()), steps)
  const [base] = await Promise.all(steps.map(step => folderOf(cacheFolder(), step)))
  const output = expect.stringMatching(
    /Downloaded and verified 1 release.*-rwxr-xr-x[^r]*(root\/root)?[^r]* usr\/local\/bin\/traefik/,
  )
  expect(await buildImages(['ingress'], base)).toEqual({ exit: 0, output })
})

test.each(['practice', 'scripts/release/archive.yaml'])(
  'the plan of %s names the downloads, and counts the images',
  async inventory => {
    const { exit, output } = await run([...andamio, 'up', '--check', '-i', inventory])
    say(output.slice(-1500))
    expect([2, 3]).toContain(exit)
    expect(output).toMatch(/and \d+ images must be built.*To download from their makers [^.]*traefik/)
    expect(output).not.toContain('base-micromamba')
  },
)

test('offline, doctor does not approve a lab that has yet to be built', async () => {
  const { exit, output } = await run([
    'ANDAMIO_NO_REGISTRY_CHECK=',
    'unshare',
    '--net',
    ...andamio,
    'doctor',
    '-i',
    'local',
  ])
  say(output)
  expect([exit, output]).toEqual([70, expect.stringContaining('has yet to be built, which needs the network')])
})
