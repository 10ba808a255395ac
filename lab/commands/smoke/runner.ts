// Runs playbooks as child processes, and outlives their interrupts.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { exitCode } from '../../../engine/errors.ts'
import { cliFile } from '../../../engine/inventory/called-as.mjs'
import type { Event } from '../../../engine/report/events.ts'
import type { PlaybookRun, Runner, Stage } from './stages.ts'

/** SIGHUP is a closed terminal. */
const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export class PlaybookRunner implements Runner {
  isInterrupted = false
  readonly #inventory: string
  #current: { readonly stage: Stage; readonly child: ChildProcess } | undefined

  constructor(inventory: string) {
    this.#inventory = inventory
    for (const signal of signals) process.on(signal, this.#interrupt)
  }

  /** Shows the playbook's usual output on stderr. */
  async run(stage: Stage): Promise<PlaybookRun> {
    process.stderr.write(`\n==> ${stage.name}\n`)
    // Detached, so that Ctrl-C reaches only this process, which decides whether to pass it on.
    const child = spawn(
      process.execPath,
      [cliFile, stage.playbook, '--inventory', this.#inventory, '--json', ...stage.flags],
      {
        stdio: ['inherit', 'pipe', 'inherit'],
        detached: true,
      },
    )
    this.#current = { stage, child }
    const events: Event[] = []
    createInterface({ input: child.stdout }).on('line', line => {
      const event = parseEvent(line)
      if (event) events.push(event)
      else process.stderr.write(`${line}\n`)
    })
    let hasTimedOut = false
    const timer =
      stage.limitSeconds &&
      setTimeout(() => {
        hasTimedOut = true
        killGroup(child)
      }, stage.limitSeconds * 1000)
    const [exit] = await once(child, 'close').catch(() => [])
    clearTimeout(timer)
    this.#current = undefined
    // After the terminal has closed, a playbook exits with 70 for its lost output, though its work is done.
    const reported = events.find(event => event.type === 'run.end')?.exit
    return {
      exit: reported ?? exit ?? (this.isInterrupted ? exitCode.interrupted : exitCode.failed),
      events,
      hasTimedOut,
    }
  }

  close(): void {
    for (const signal of signals) process.off(signal, this.#interrupt)
  }

  readonly #interrupt = (): void => {
    this.isInterrupted = true
    if (this.#current?.stage.playbook === 'down') process.stderr.write('The hosts are being removed: please wait.\n')
    else if (this.#current?.stage.limitSeconds) killGroup(this.#current.child)
    else this.#current?.child.kill('SIGINT')
  }
}

function killGroup({ pid }: ChildProcess): void {
  try {
    if (pid) process.kill(-pid, 'SIGKILL')
  } catch {
    // It has just ended.
  }
}

/** Undefined for what a role prints, and for the cut line of a killed run. */
function parseEvent(line: string): Event | undefined {
  try {
    return /^\{"(at|type)":/.test(line) ? JSON.parse(line) : undefined
  } catch {
    return undefined
  }
}
