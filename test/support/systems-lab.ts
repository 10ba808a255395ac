import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { $ } from 'zx'
import { nameOfThisRun } from './lab-name.ts'
import { leftovers } from './local-lab.ts'
import { equal, figure, say } from './proof.ts'
import { changedIds, type PlaybookResult, project, runPlaybook, secondsOfPlay } from './run-playbook.ts'

export type SystemsLab = Awaited<ReturnType<typeof systemsLab>>

/**
 * A lab of a built-in inventory, under another name and with its own state folder, for proofs of what runs on it. With
 * KEEP_LAB=1 it stays at the end, for a look at what has failed.
 */
export async function systemsLab(builtIn: string) {
  const lab = nameOfThisRun(builtIn)
  const scratch = await mkdtemp(join(tmpdir(), `andamio-${builtIn}-`))
  const env = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
  const inventory = join(scratch, 'lab.yaml')
  const original = parse(await readFile(join(project, `inventory/${builtIn}.yaml`), 'utf8'))

  const run = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> =>
    runPlaybook(playbook, ['--inventory', inventory, ...args], env)

  /** Output of a command line in a shell of a host. */
  async function ssh(host: string, command: string): Promise<string> {
    const here = $({ cwd: project, env: { ...process.env, ...env } })
    return (await here`node playbooks/ssh.mjs --inventory ${inventory} ${host} -- ${command}`).stdout
  }

  /** Writes the inventory with these additions, in place of earlier ones. */
  const describe = ({ hosts, vars }: { readonly hosts?: object; readonly vars?: object }): Promise<void> =>
    writeFile(
      inventory,
      stringify({ ...original, lab, hosts: { ...original.hosts, ...hosts }, vars: { ...original.vars, ...vars } }),
    )

  /** Runs `up` between its prediction and a second one, and returns its minutes without those of the mirror. */
  async function converge(what: string): Promise<number> {
    const predicted = changedIds(await run('up', '--check'))
    const first = await run('up', '--yes')
    equal(first.exit, 0, 'exit status of up')
    const actual = changedIds(first)
    const differ = [...actual, ...predicted].filter(id => predicted.includes(id) !== actual.includes(id))
    for (const id of differ) say(`  differs: ${id}`)
    figure(`${what}: changes that differ from the prediction`, differ.length, { atMost: 0 }, '')
    const second = await run('up')
    equal(second.exit, 0, 'exit status of the second up')
    figure(`${what}: changes of a second up`, changedIds(second).length, { atMost: 0 }, '')
    say(`${what}: ${secondsOfPlay(first, 'Push images').toFixed(0)} s to build and push images`)
    return (first.seconds - secondsOfPlay(first, 'Build the mirror')) / 60
  }

  /** Returns the ids of the checks that pass. One that fails is a missed figure, so that the proof continues. */
  async function verify(...args: readonly string[]): Promise<readonly string[]> {
    const { exit, events } = await run('verify', '--yes', '--verbose', ...args)
    const ends = events.filter(event => event.type === 'check.end').filter(event => !event.skipped)
    const passed = ends.filter(event => event.passed).map(({ id }) => id)
    if (passed.length === ends.length) equal(exit, 0, 'exit status of verify')
    figure(`${['verify', ...args].join(' ')}: checks that pass`, passed.length, { atLeast: ends.length }, '')
    return passed
  }

  async function remove(): Promise<void> {
    const variables = Object.entries(env).map(pair => pair.join('='))
    if (process.env.KEEP_LAB) return say(`kept: ${variables.join(' ')} npx andamio status --inventory ${inventory}`)
    equal((await run('down', '--yes')).exit, 0, 'exit status of down')
    equal(await leftovers(lab, env.XDG_STATE_HOME), [], 'leftovers')
    equal((await run('down', '--yes')).exit, 0, 'exit status of a second down')
    await rm(scratch, { recursive: true, force: true })
  }

  await describe({})
  return { inventory, env, run, ssh, describe, converge, verify, remove }
}
