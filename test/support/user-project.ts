/** A user's project outside the checkout, with andamio installed from its archive. */
import assert from 'node:assert'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { runForText } from '../../engine/process/testing/children.ts'
import type { Event } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { project } from './run-playbook.ts'

export async function createUserProject(checkout: string = project) {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-project-'))
  const env = {
    ...process.env,
    PATH: `${folder}/node_modules/.bin:${process.env.PATH}`,
    XDG_STATE_HOME: join(folder, 'state'),
    XDG_CONFIG_HOME: join(folder, 'config'),
    NO_COLOR: '1',
  }
  /** Runs a command line in the project, which must end with `exit` and print each of `expected`. Returns its output. */
  const run = async (line: string, exit = 0, ...expected: readonly string[]): Promise<string> => {
    const { exit: code, stdout, stderr } = await runForText('sh', ['-c', line], { cwd: folder, env })
    const output = stderr + stdout
    if (process.argv.includes('--verbose')) process.stdout.write(`$ ${line}\n${output}`)
    assert(code === exit, `${line} exits with ${exit}, not ${code}:\n${output}`)
    for (const text of expected)
      assert(output.replace(/\s+/g, ' ').includes(text), `${line} prints ${text}:\n${output}`)
    return output
  }
  /** Returns what a command has changed, or would change. */
  async function changes(line: string, exit = 0): Promise<readonly string[]> {
    const output = await run(`${line} --json`, exit)
    const events = output.split('\n').flatMap((json): Event[] => (json.startsWith('{') ? [JSON.parse(json)] : []))
    return events.flatMap(event =>
      event.type === 'resource.end' && event.changes.length > 0 ? `${event.host} ${event.kind} ${event.id}` : [],
    )
  }
  const write = async (path: string, content: string): Promise<void> => {
    await mkdir(dirname(join(folder, path)), { recursive: true })
    await writeFile(join(folder, path), content, { mode: 0o600 })
  }
  await write('package.json', JSON.stringify({ private: true, type: 'module' }))
  await run(
    sh`npm pack --silent ${checkout} && npm install --prefer-offline --no-audit --ignore-scripts ./andamio-*.tgz`,
  )
  return { folder, run, changes, write, remove: () => rm(folder, { recursive: true }) }
}

/** The source of a role with `body` in line 4. */
export const roleSource = (
  name: string,
  body: string,
  prelude = '',
): string => `import { ageSecrets, defineRole, resources } from "andamio"
const { command, file, reboot, text } = resources; ${prelude}
export default defineRole({ name: '${name}', summary: '', vars: { tls: { port: 443 } }, resources(vars, { lab, facts }) {
${body}
} })
`
