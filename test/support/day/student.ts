/** What a student does to a lab on an ordinary day. */
import { createHash } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { labLayout } from '../../../engine/state/layout.ts'
import { runTool } from '../../../kube/images/tool.ts'
import type { ReportedCause } from '../../../lab/commands/status/status.ts'
import { findHost } from '../../../providers/local/host.ts'
import { findNamespace } from '../../../providers/local/namespaces.ts'
import type { TestLab } from '../lab.ts'
import { say } from '../log.ts'
import { runScript } from '../ordinary-user.ts'
import { type PlaybookResult, project } from '../run-playbook.ts'

export async function addressOf(lab: TestLab, host: string): Promise<string> {
  const found = await findHost(host, labLayout(lab.stateFolder))
  if (found.is !== 'running') throw new Error(`${host} is not running`)
  return found.address
}

export const causesIn = ({ events }: PlaybookResult): readonly ReportedCause[] =>
  events.flatMap(event => (event.type === 'notice' && event.data?.cause ? [event.data.cause as ReportedCause] : []))

export const warningsIn = ({ events }: PlaybookResult): readonly string[] =>
  events.flatMap(event => (event.type === 'notice' && event.level === 'warning' ? [event.text] : []))

/** Runs the commands that `status` advises for its first fault, as they are printed, until it exits 0: at most twice. */
export async function followNext(lab: TestLab, first: PlaybookResult): Promise<void> {
  let status = first
  for (let turn = 0; turn < 2 && status.exit !== 0; turn++) {
    const next = causesIn(status).find(({ isWarning }) => !isWarning)?.next ?? status.end?.failure?.next ?? ''
    const commands = next.match(/npx .*/g) ?? expect.unreachable(`no command in the advice: ${next}`)
    say(`following: ${next}`)
    for (const command of commands) await runScript(lab.within, command)
    status = await lab.run('status')
  }
  expect(status.exit, 'exit status of status, after its advice').toBe(0)
}

const client = join(project, 'images/file-manager/client/clienteFileManager.mjs')

/** Uses the shipped client of the file manager, and records the uploads that it has acknowledged. */
export class FileUser {
  readonly acknowledged: string[] = []
  readonly #lab: TestLab
  readonly #prefix = `note-${Date.now()}`
  #count = 0

  constructor(lab: TestLab) {
    this.#lab = lab
  }

  async upload(): Promise<void> {
    const name = `${this.#prefix}-${this.#count++}.txt`
    await this.#run('out', ['upload', name], folder => writeFile(join(folder, name), contentOf(name)))
    this.acknowledged.push(name)
  }

  /** Downloads the acknowledged files, and returns those that are missing or differ. */
  async findLost(names: readonly string[] = [...this.acknowledged]): Promise<readonly string[]> {
    const folder = await this.#run(`in-${this.#count++}`, ['download', `${this.#prefix}-*`])
    const texts = await Promise.all(names.map(name => readFile(join(folder, name), 'utf8').catch(() => '')))
    return names.filter((name, index) => texts[index] !== contentOf(name))
  }

  async #run(place: string, words: readonly string[], prepare?: (folder: string) => Promise<void>): Promise<string> {
    const { name, env, folder: root } = this.#lab
    const cwd = join(root, this.#prefix, place)
    await mkdir(cwd, { recursive: true })
    await prepare?.(cwd)
    const node = await addressOf(this.#lab, 'worker3')
    // The addresses of a user's lab exist only in its namespace.
    const { pid } = (await findNamespace(labLayout(this.#lab.stateFolder))) ?? process
    await runTool('nsenter', [`--target=${pid}`, '--net', process.execPath, client, '--lab', name, node, ...words], {
      cwd,
      env,
      timeoutSeconds: 120,
    })
    return cwd
  }
}

const contentOf = (name: string): string => createHash('sha256').update(name).digest('hex').repeat(1000)
