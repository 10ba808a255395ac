import { randomBytes } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ask } from '../../engine/play/confirm.ts'
import type { Laptop } from './laptop.ts'
import { equal, figure, holds, prove, say } from './proof.ts'
import { changedIds, type PlaybookResult } from './run-playbook.ts'

interface Options {
  readonly inventory: string
  readonly lab: string
  /** Keep the lab after a failed step, and ask what to do. */
  readonly pause?: boolean | undefined
}

/** What the proofs from a laptop do with any provider. */
export function laptopSteps(laptop: Laptop, options: Options) {
  const { inventory, lab } = options

  async function run(exit: number, command: string, ...args: readonly string[]): Promise<PlaybookResult> {
    const result = await laptop.run(command, '--inventory', inventory, ...args)
    equal(result.exit, exit, `exit status of ${command}`)
    return result
  }

  const pause = (question: string): Promise<string> =>
    ask(
      `The lab is kept: ${laptop.enter} andamio status --inventory ${inventory}\n${question}: `,
      new AbortController().signal,
    )

  /** A step that can be repeated with corrected sources. Every failed attempt counts. */
  async function step(title: string, work: () => Promise<void>): Promise<void> {
    try {
      await prove(title, work)
    } catch (error) {
      const answer = options.pause ? await pause('retry, skip or quit') : 'quit'
      if (answer === 'quit') throw error
      await laptop.install()
      if (answer !== 'skip') await step(title, work)
    }
  }

  const content = randomBytes(2 ** 20)
  const file = join(laptop.home, 'notes.bin')

  async function transfer(direction: 'upload' | 'download'): Promise<void> {
    await (direction === 'upload' ? writeFile(file, content) : rm(file, { force: true }))
    const forward = laptop.start('forward', '--inventory', inventory)
    const ready = await forward.until(event => event.type === 'notice' && event.data?.forwards !== undefined)
    holds(ready !== undefined, 'forward listens')
    try {
      await laptop.exec('clienteFileManager', '--lab', lab, '127.0.0.1', direction, 'notes.bin')
    } finally {
      forward.kill('SIGINT')
      await forward.done
    }
    holds(content.equals(await readFile(file)), 'the file has its content')
  }

  async function verify(): Promise<void> {
    const checks = (await run(0, 'verify')).events.filter(event => event.type === 'check.end')
    holds(checks.length > 5, `verify ran its checks (${checks.length})`)
    figure('checks that passed', checks.filter(({ passed }) => passed).length, { atLeast: checks.length }, '')
  }

  return { run, step, pause, transfer, verify }
}

/** Changes that were predicted and did not happen, or that happened where the plan had not said `unknown`. */
export function countMispredicted(what: string, plan: PlaybookResult, actual: ReadonlySet<string>): void {
  const predicted = changedIds(plan)
  const unknown = plan.events.flatMap(event =>
    event.type === 'resource.end' && event.outcome === 'unknown' ? `${event.host} ${event.kind} ${event.id}` : [],
  )
  const wrong = [
    ...predicted.filter(id => !actual.has(id)),
    ...[...actual].filter(id => !predicted.includes(id) && !unknown.includes(id)),
  ]
  for (const id of wrong) say(`  ${actual.has(id) ? 'not predicted' : 'did not happen'}: ${id}`)
  say(`  ${actual.size} changes; ${predicted.length} predicted, ${unknown.length} unknown`)
  figure(`mispredicted changes of ${what}`, wrong.length, { atMost: 0 }, '')
}
