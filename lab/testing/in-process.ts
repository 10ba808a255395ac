import { expect, vi } from 'vitest'
import type { ExitCode } from '../../engine/errors.ts'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import { Sink } from '../../engine/report/samples/sink.ts'
import type { About } from '../program/about.ts'
import { commandsByName } from '../program/commands.mjs'
import { statusOf } from '../program/playbook.ts'
import type { Steps } from '../program/steps.ts'

export interface PlaybookResult {
  readonly exit: ExitCode
  readonly stdout: string
  readonly stderr: string
}

type PlaybookDefinition = readonly [name: string, about: About, steps: Steps]

/**
 * Runs a playbook in this process and captures its output, because starting a process takes longer than most tests.
 * `env` is set during the run. `customSteps` replaces the playbook's steps, or defines a user's playbook.
 * programs.test.ts, login.test.ts and others cover what needs a real process.
 */
export async function runInProcess(
  playbook: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  customSteps?: Steps,
): Promise<PlaybookResult> {
  const [name, about, steps] =
    customSteps && !commandsByName.has(playbook)
      ? [playbook, { summary: '' }, customSteps]
      : await importDefinition(playbook)
  const [stdout, stderr] = [new Sink(), new Sink()]
  for (const [variable, value] of Object.entries({ SSH_AUTH_SOCK: undefined, GITHUB_ACTIONS: undefined, ...env }))
    vi.stubEnv(variable, value)
  try {
    const argv = ['node', 'zx', `playbooks/${name}.mjs`, ...args]
    const read = readOptions(name, args, about)
    const exit = await statusOf(name, about, read, customSteps ?? steps, { argv, env: process.env, stdout, stderr })
    return { exit, stdout: stdout.text, stderr: stderr.text }
  } finally {
    vi.unstubAllEnvs()
  }
}

const known = new Map<string, PlaybookDefinition>()

/** Imports a playbook's file and returns its arguments for `command`. playbook.mjs, which would run it, is mocked. */
export async function importDefinition(playbook: string): Promise<PlaybookDefinition> {
  const cached = known.get(playbook)
  if (cached) return cached
  const command = vi.fn<(name: string, definition: Omit<About, 'summary'> & { steps: Steps }) => void>()
  vi.doMock('../../playbooks/lib/playbook.mjs', async original => ({ ...(await original<object>()), command }))
  try {
    await import(`../../playbooks/${playbook}.mjs`)
    for (const prepare of (await import('../../playbooks/lib/playbook.mjs')).beforeSteps) await prepare()
  } finally {
    vi.doUnmock('../../playbooks/lib/playbook.mjs')
  }
  const [name, { steps, ...about }] = command.mock.lastCall ?? expect.unreachable(`${playbook}.mjs calls no command()`)
  const call: PlaybookDefinition = [name, { ...about, summary: '' }, steps]
  known.set(playbook, call)
  return call
}
