/** A real terminal with bash, in which a test types as a person does. Needs tmux. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { runTool } from '../../kube/images/tool.ts'

export interface Terminal {
  /** Types a line, waits for the next prompt, and returns the output. Throws if a shell's command fails. */
  type(line: string): Promise<string>
  close(): Promise<void>
}

/** `within` is the prefix of a command that runs as the user. */
export async function openTerminal(within: readonly string[]): Promise<Terminal> {
  const folder = mkdtempSync(join(tmpdir(), 'andamio-terminal-'))
  const tmux = (...args: readonly string[]): Promise<string> =>
    runTool('tmux', ['-u', '-f', '/dev/null', '-S', join(folder, 'socket'), ...args], { timeoutSeconds: 60 })
  const readScreen = async (): Promise<string> => (await tmux('capture-pane', '-p', '-J', '-S', '-')).trimEnd()

  /** Returns the lines of output, and the prompt after them: that of a shell, or of a client. */
  async function enter(line: string): Promise<readonly string[]> {
    await tmux('send-keys', '-R', ';', 'clear-history')
    await tmux('send-keys', '-l', '--', `${line}\r`)
    await expect.poll(readScreen, { timeout: 600_000, interval: 300, message: line }).toMatch(/\n(\S*\$|>)$/)
    return (await readScreen()).split('\n').slice(1)
  }

  const shell = ['/usr/bin/env', 'TERM=screen', 'PS1=$ ', '/bin/bash', '--norc']
  await tmux('new-session', '-d', '-x', '200', '-y', '50', ...within, ...shell)
  await vi.waitFor(async () => expect(await readScreen()).toMatch(/\$$/), 60_000)
  return {
    async type(line) {
      const lines = await enter(line)
      const output = lines.slice(0, -1).join('\n')
      if (lines.at(-1) !== '>') expect((await enter('echo $?'))[0]?.trim(), `status of ${line}\n${output}\n`).toBe('0')
      return output
    },
    async close() {
      await tmux('kill-server').finally(() => rmSync(folder, { recursive: true }))
    },
  }
}
