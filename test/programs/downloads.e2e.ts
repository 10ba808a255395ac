/** The mirror takes real programs from a stand-in for their makers' servers, and refuses another build. Needs root. */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { kubernetesPrograms } from '../../mirror/go-modules.ts'
import { minGoVersion } from '../../mirror/go-toolchain.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { folderOf, isBuilt } from '../../mirror/step-key.ts'
import { firstLabSteps } from '../../mirror/steps.ts'
import { figure, say } from '../support/log.ts'
import { startReleaseServer } from '../support/release-server.ts'

suiteNeeds('root', 'kubeadm', 'nft')
const server = await startReleaseServer()
afterAll(server.stop)
const home = useEmptyFolder()
const cache = join(home, 'andamio')
const released = firstLabSteps.filter(step => step.release)

/** Runs Node with an empty cache, and a Go that compiles nothing. */
async function runNode(within: readonly string[], ...args: readonly string[]) {
  writeProgram(home, 'go', `[ "$1" = env ] && echo go${minGoVersion}`)
  const env = {
    ...process.env,
    XDG_CACHE_HOME: home,
    XDG_STATE_HOME: join(home, 'state'),
    PATH: `${home}:${process.env.PATH}`,
  }
  const { exit, stdout, stderr } = await runForText('env', [...within, process.execPath, ...args], { env })
  return { exit, output: (stdout + stderr).replace(/\s+/g, ' ') }
}
const plan = (within: readonly string[]) => runNode(within, 'playbooks/lib/cli.mjs', 'up', '--check', '-i', 'local')

async function build(steps: readonly MirrorStep[]) {
  const script = `import { buildMirror } from './mirror/build-mirror.ts'
import { firstLabSteps } from './mirror/steps.ts'
const [, cacheFolder, ...names] = process.argv
const steps = names.map(name => firstLabSteps.find(step => step.name === name))
const emit = ({ text }) => text && console.log(text)
await buildMirror({ cacheFolder, emit, signal: new AbortController().signal }, steps).catch(error => console.log(error.message))`
  const args = ['--input-type=module', '--eval', script, cache, ...steps.map(({ name }) => name)]
  const { output } = await runNode(server.within, ...args)
  say(output)
  return output
}

test('a plan names the downloads, and every program arrives unchanged, without a compiler', async () => {
  await server.publishSteps(released)
  const { exit, output } = await plan(server.within)
  expect([exit, output]).toEqual([2, expect.stringMatching(/To download from their makers \(\d+ MB\): .*kubernetes/)])
  expect(output).not.toContain('To compile')
  expect(await build(released)).toMatch(/^Downloaded and verified 9 releases, \d+ MB\. $/)
  for (const step of released)
    execFileSync('diff', ['-r', await folderOf(cache, step), await folderOf(cacheFolder(), step)])
})

test("conda-forge's Kubernetes is refused for its version despite a matching pin, and the compiler is called", async () => {
  const { release } = kubernetesPrograms
  assert(release)
  const conda = dirname(execFileSync('which', ['kubeadm'], { encoding: 'utf8' }))
  const ours = await folderOf(cacheFolder(), kubernetesPrograms)
  server.pin(release)
  await server.publish(release, name => join(['kubelet', 'kubeadm', 'kubectl'].includes(name) ? conda : ours, name))
  expect(await build([kubernetesPrograms])).toMatch(
    /kubelet prints ".*", not version .* compiled instead.* failed: go list/,
  )
  expect(await isBuilt(cache, kubernetesPrograms)).toBe(false)
})

test.each([
  ['to the servers', ':'],
  ['to the resolver', 'umount /etc/hosts'],
])('a network that drops packets %s is found out in time', async (_, prepare) => {
  const script = `${prepare}; ip link set lo up; ip route add local default dev lo
nft 'add table inet silence; add chain inet silence input { type filter hook input priority 0; policy drop; }'; exec "$@"`
  const began = performance.now()
  const { exit, output } = await plan([...server.within, 'unshare', '--net', 'sh', '-euc', script, 'sh'])
  figure('the whole plan', (performance.now() - began) / 1000, { atMost: 15 }, 's')
  expect([exit, output]).toEqual([2, expect.stringMatching(/To compile: .*dl.k8s.io: no response within 8 s/)])
})
