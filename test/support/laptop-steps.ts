import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import type { Laptop } from './laptop.ts'
import { figure, say } from './log.ts'
import { findMispredicted, type PlaybookResult } from './run-playbook.ts'
import { minutes, step } from './step.ts'

interface Options {
  readonly inventory: string
  readonly lab: string
  /** Keep the lab after a failed step, and ask what to do. */
  readonly pause?: boolean | undefined
}

/** What the tests from a laptop do with any provider. */
export function laptopSteps(laptop: Laptop, options: Options) {
  const { inventory, lab } = options

  async function run(exit: number, command: string, ...args: readonly string[]): Promise<PlaybookResult> {
    const result = await laptop.run(command, '--inventory', inventory, ...args)
    expect(result.exit, `exit status of ${command}`).toEqual(exit)
    return result
  }

  /** vitest gives a test no stdin, so this asks on the terminal itself. */
  async function pause(question: string): Promise<string> {
    say(`The lab is kept: ${laptop.enter} andamio status --inventory ${inventory}\n${question}:`)
    return (await promisify(execFile)('head', ['-n', '1', '/dev/tty'])).stdout.trim()
  }

  /** A failed attempt can be repeated with corrected sources, but still counts. */
  async function attempt(work: () => Promise<unknown>): Promise<void> {
    try {
      await work()
    } catch (error) {
      expect.soft(error).toBeUndefined()
      const answer = await pause(`${error}\nretry, skip or quit`)
      if (answer === 'quit') throw error
      await laptop.install()
      if (answer !== 'skip') await attempt(work)
    }
  }

  const laptopStep = (title: string, work: () => Promise<unknown>): void =>
    options.pause ? step(title, () => attempt(work), Infinity) : step(title, work, minutes(60))

  const content = randomBytes(2 ** 20)
  const file = join(laptop.home, 'notes.bin')

  async function transfer(direction: 'upload' | 'download'): Promise<void> {
    await (direction === 'upload' ? writeFile(file, content) : rm(file, { force: true }))
    const forward = laptop.start('forward', '--inventory', inventory)
    const ready = await forward.until(event => event.type === 'notice' && event.data?.forwards !== undefined)
    assert(ready !== undefined, 'forward listens')
    try {
      await laptop.exec('clienteFileManager', '--lab', lab, '127.0.0.1', direction, 'notes.bin')
    } finally {
      forward.kill('SIGINT')
      await forward.done
    }
    assert(content.equals(await readFile(file)), 'the file has its content')
  }

  async function verify(): Promise<void> {
    const checks = (await run(0, 'verify')).events.filter(event => event.type === 'check.end')
    assert(checks.length > 5, `verify ran its checks (${checks.length})`)
    figure('checks that passed', checks.filter(({ passed }) => passed).length, { atLeast: checks.length }, '')
  }

  return { run, step: laptopStep, pause, transfer, verify }
}

export function countMispredicted(what: string, plan: PlaybookResult, actual: ReadonlySet<string>): void {
  figure(`mispredicted changes of ${what}`, findMispredicted(plan, [...actual]).length, { atMost: 0 }, '')
}
