/**
 * The shipped lab of an ordinary user, below a folder with a space and an accent: from the README's command to `down`. The
 * user builds all of the mirror but the kernel and the Go programs. The test itself needs root, and no other lab named `lab`.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { kernel } from '../../mirror/kernel.ts'
import { mirrorSteps } from '../../mirror/steps.ts'
import { runHere } from '../../providers/local/command.ts'
import { machineState } from '../support/machine-state.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'
import { changedIds, startCommand } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const user = useOrdinaryUser([kernel, ...mirrorSteps.filter(({ usesGo }) => usesGo)])
const backup = join(user.home, 'lab.tar.age')

async function succeed(playbook: string, ...args: readonly string[]) {
  const result = await user.run(playbook, ...args)
  expect(result.exit, `exit status of ${playbook}`).toBe(0)
  return result
}

/** Runs the shipped client as `up` advises, through `forward`. npx cannot link it, because the checkout is root's. */
async function runClient(script: string): Promise<string> {
  const forward = startCommand('forward', [...user.within, 'npx', 'zx', 'playbooks/forward.mjs', '--json'])
  try {
    await forward.until(event => event.type === 'notice' && event.text.includes('Ctrl-C'))
    return await user.sh(
      `client() { node images/file-manager/client/clienteFileManager.mjs --lab lab 127.0.0.1 "$@"; }\n${script}`,
    )
  } finally {
    forward.kill('SIGINT')
    await forward.done
  }
}

const upload = (name: string) => runClient(`echo ${name} >~/${name}; client upload ~/${name}`)
const listFiles = async () => (await runClient('client lls')).match(/\w+\.txt/g)

step(
  "up makes the predicted changes, and this machine's network stays as it is",
  async () => {
    const before = await machineState()
    const plan = await user.run('up', '--check')
    expect.soft(changedIds(await succeed('up'))).toEqual(changedIds(plan))
    expect([await machineState(), existsSync('/run/netns/andamio-lab')]).toEqual([before, false])
  },
  minutes(40),
)

step("the client and the user's own kubectl work, and a second up changes nothing", async () => {
  await upload('first.txt')
  expect(changedIds(await succeed('up'))).toEqual([])
  await succeed('kubeconfig', '--merge')
  await runHere('installing kubectl', sh`install "$(command -v kubectl)" ${join(user.home, 'kubectl')}`)
  const nodes = await user.sh('~/kubectl --kubeconfig ~/.kube/config get nodes --no-headers')
  expect(nodes.match(/ Ready /g)).toHaveLength(4)
})

step('verify passes', () => succeed('verify'))

step('after stop, a reboot and the deletion of the cache, up starts the lab without a build', async () => {
  await succeed('stop')
  await user.killAll()
  await user.sh('rm -r ~/.cache/andamio')
  const { events } = await succeed('up')
  expect(events.filter(event => event.type === 'progress' && event.task === 'mirror')).toEqual([])
  expect(await listFiles()).toEqual(['first.txt'])
})

step('backup works', () => succeed('backup', '--out', backup))

step('restore brings back the files of the backup', async () => {
  await upload('second.txt')
  await succeed('restore', backup, '--yes')
  expect(await listFiles()).toEqual(['first.txt'])
})

step('down leaves nothing', async () => {
  await succeed('down', '--yes')
  await expect.poll(user.listProcesses).toEqual([])
  expect(await user.sh('rm -r ~/.cache/andamio; find ~/.local/state -path "*/andamio/*"')).toBe('')
})
