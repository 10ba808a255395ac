import { vi } from 'vitest'
import { ownPlaybook } from '../../engine/inventory/called-as.mjs'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import { Sink } from '../../engine/report/samples/sink.ts'
import type { Call, ProgramEnvironment } from '../commands/command.ts'
import { commands, loadCommand } from '../program/commands.mjs'
import { createCall, reportErrors, runCommand, runOwnPlaybook } from '../program/playbook.ts'
import type { Steps } from '../program/steps.ts'

export interface PlaybookResult {
  readonly exit: number
  readonly stdout: string
  readonly stderr: string
}

/** Runs a command in this process, with its streams unless others are given. Returns the exit status. */
export async function callCommand(name: string, args: readonly string[], io?: Partial<ProgramEnvironment>) {
  const read = readOptions(name, args, await loadCommand(name))
  const { env, stdout, stderr } = process
  return runCommand(name, read, { argv: ['node', 'andamio', ...args], env, stdout, stderr, ...io })
}

/**
 * Runs a command in this process and captures its output, because starting a process takes longer than most tests.
 * `env` is set during the run. `customSteps` replaces the command's steps, or defines a user's playbook.
 * programs.test.ts, login.test.ts and others cover what needs a real process.
 */
export async function runInProcess(
  name: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  customSteps?: Steps,
): Promise<PlaybookResult> {
  const [stdout, stderr] = [new Sink(), new Sink()]
  for (const [variable, value] of Object.entries({ SSH_AUTH_SOCK: undefined, GITHUB_ACTIONS: undefined, ...env }))
    vi.stubEnv(variable, value)
  try {
    const io = { argv: ['node', 'zx', `playbooks/${name}.mjs`, ...args], env: process.env, stdout, stderr }
    const exit = await (customSteps ? runSteps(name, args, customSteps, io) : callCommand(name, args, io))
    return { exit, stdout: stdout.text, stderr: stderr.text }
  } finally {
    vi.unstubAllEnvs()
  }
}

async function runSteps(name: string, args: readonly string[], steps: Steps, io: ProgramEnvironment): Promise<number> {
  if (!commands.has(name)) {
    Reflect.set(globalThis, ownPlaybook, name)
    const about = { summary: '' }
    return runOwnPlaybook(name, about, readOptions(name, args, about), steps, io).finally(() =>
      Reflect.deleteProperty(globalThis, ownPlaybook),
    )
  }
  const command = await loadCommand(name)
  return reportErrors(() => {
    const call = createCall(name, command, readOptions(name, args, command), io)
    const onLab: Call['onLab'] = (mode, _, overrides) => call.onLab(mode, lab => lab.stepsOfPlaybook(steps), overrides)
    return command.run({ ...call, onLab })
  }, io)
}
