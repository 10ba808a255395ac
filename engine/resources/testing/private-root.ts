import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import type { Connection } from '../../connection/connection.ts'
import { connectLocal } from '../../connection/testing/local.ts'
import { waitForOutput } from '../../process/testing/children.ts'
import { factsScript, readFacts } from '../../resource/facts.ts'
import type { HostWriter } from '../../resource/host.ts'
import { queryHost } from '../../resource/host-query.ts'
import { HostWriterOverSsh } from '../../resource/writer.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { tmpfsOverlayScript } from './overlay.ts'

/**
 * For tests: this machine in its own namespaces. All writes to disks go to an overlay in memory, the host name and
 * network settings are private, and all of it is gone when it is closed.
 */
class PrivateRoot {
  readonly connection: Connection
  readonly writer: HostWriter
  /** Waits that the writer reported. */
  readonly waits: readonly string[]
  readonly #namespaceHolder: ChildProcess
  readonly #scratch: string

  private constructor(
    connection: Connection,
    writer: HostWriter,
    waits: string[],
    namespaceHolder: ChildProcess,
    scratch: string,
  ) {
    this.connection = connection
    this.writer = writer
    this.waits = waits
    this.#namespaceHolder = namespaceHolder
    this.#scratch = scratch
  }

  static async open(): Promise<PrivateRoot> {
    const scratch = mkdtempSync(join(tmpdir(), 'andamio-root-'))
    const namespaces = ['--mount', '--uts', '--net', '--propagation', 'private']
    const namespaceHolder = spawn('unshare', [...namespaces, 'sh', '-c', setup, 'sh', scratch])
    await waitForOutput(namespaceHolder, /^ready$/m)
    // PIDs are reused, so commands enter the namespaces through a link. `close` removes it, and later commands fail.
    const link = join(scratch, 'ns')
    symlinkSync(`/proc/${namespaceHolder.pid}/ns`, link)
    const enter = ['nsenter', `--mount=${link}/mnt`, `--uts=${link}/uts`, `--net=${link}/net`]
    const connection = connectLocal('private', { wrapper: enter })
    const waits: string[] = []
    const writer = new HostWriterOverSsh({
      signal: new AbortController().signal,
      connection,
      facts: await factsOf(connection),
      emit: event => event.type === 'wait' && waits.push(`${event.what}: ${event.detail}`),
      writerOf: () => Promise.reject(new Error('no other target here')),
    })
    return new PrivateRoot(connection, writer, waits, namespaceHolder, scratch)
  }

  /** Command prefix that runs a program in this mount namespace, but with this machine's network. */
  get mountNamespacePrefix(): readonly string[] {
    return ['nsenter', `--mount=${this.#scratch}/ns/mnt`]
  }

  /** Runs a script unchanged and returns its output; fails with its stderr. */
  async sh(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.connection.exec('sh -eus', { stdin: script, timeoutSeconds: 60 })
    if (code !== 0) throw new Error(`status ${code}: ${stderr}`)
    return stdout.toString('utf8').trimEnd()
  }

  /** Lists everything written so far: names, types, modes, owners, times and sizes in the overlay. */
  written(): Promise<string> {
    return this.sh(`cd ${this.#scratch}/upper && find . -printf '%p %y %m %U:%G %T@ %s %l\\n' | sort`)
  }

  async close(): Promise<void> {
    unlinkSync(join(this.#scratch, 'ns'))
    const ended = new Promise(resolve => this.#namespaceHolder.once('exit', resolve))
    this.#namespaceHolder.stdin?.end()
    await ended
    rmdirSync(this.#scratch)
  }
}

async function factsOf(connection: Connection): Promise<HostWriter['facts']> {
  const [answer] = await queryHost(connection, [{ script: factsScript, timeoutSeconds: 10 }])
  if (!answer) throw new Error('no facts: the answer was incomplete')
  return readFacts(answer)
}

/**
 * The tmpfs is mounted only inside the namespace: when that ends, everything written is gone. The process that holds
 * the namespace exits when its stdin closes, so it cannot outlive its creator.
 */
const setup = `set -eu; scratch=$1
${tmpfsOverlayScript}
mkdir -p /run/lock
: >>/run/lock/andamio
ip link set lo up
echo ready; exec cat >/dev/null`

/** A private root for the tests of one file: opened before them, closed after them. */
export function usePrivateRoot(): () => PrivateRoot {
  suiteNeeds('root', 'ip')
  let root: PrivateRoot | undefined
  beforeAll(async () => {
    root = await PrivateRoot.open()
  })
  afterAll(() => root?.close())
  return () => {
    if (!root) throw new Error('the private root exists only during tests')
    return root
  }
}
