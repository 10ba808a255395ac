/**
 * A mirror is built once for a class: after --export and --import into an empty cache, a machine without Go, compiler or
 * image builder has nothing left to build, and its first `up` of the shipped local lab, with the archive on a web
 * server, is about as quick as one from a built mirror. That lab is also stopped and started. Needs root.
 */

import assert from 'node:assert'
import { createReadStream } from 'node:fs'
import { mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { serve } from '../../engine/connection/testing/http.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { figure, say } from '../support/log.ts'
import { linkProgramsWithoutCompilers } from '../support/offline.ts'
import { changedIds, type PlaybookResult, project, startCommand } from '../support/run-playbook.ts'
import { recordStarted } from '../support/started.ts'
import { step } from '../support/step.ts'

const folder = await mkdtemp(join(tmpdir(), 'andamio-mirror-archive-'))
const archive = join(folder, 'class.tar')
const inventory = join(folder, 'class.yaml')
const cli = join(project, 'playbooks/lib/cli.mjs')
const teacher = { XDG_STATE_HOME: join(folder, 'state'), XDG_CONFIG_HOME: join(folder, 'config') }
const student = { ...teacher, XDG_CACHE_HOME: join(folder, 'cache'), PATH: join(folder, 'bin') }
const labName = nameOfThisRun('class')
recordStarted(labName, { name: labName, stateFolder: join(teacher.XDG_STATE_HOME, 'andamio', labName) })

async function mirror(exit: number, env: NodeJS.ProcessEnv, ...args: readonly string[]): Promise<string> {
  const options = { env: { ...process.env, ...env }, onOutput: (chunk: Buffer) => process.stdout.write(chunk) }
  const { exit: code, stdout, stderr } = await runForText(process.execPath, [cli, 'mirror', ...args], options)
  expect(code, `exit status of mirror ${args[0]}: ${stderr}`).toEqual(exit)
  return stdout + stderr
}

async function run(exit: number, env: NodeJS.ProcessEnv, command: string, ...args: string[]): Promise<PlaybookResult> {
  const words = [process.execPath, cli, command, '--inventory', inventory, '--json', ...args]
  const result = await startCommand(command, words, env).done
  expect(result.exit, `exit status of ${command}`).toEqual(exit)
  return result
}

let hasLab = false

beforeAll(() => linkProgramsWithoutCompilers(student.PATH))

step(
  'the mirror is exported with its images',
  async () => {
    assert(/and [1-9]\d* images/.test(await mirror(0, teacher, '--export', archive)), 'the archive has images')
  },
  firstUp,
)

step('after an import without build tools, nothing is left to build', async () => {
  await mirror(2, student, '--check')
  assert((await mirror(0, student, '--import', archive)).includes('Nothing is left to build'), 'import says so')
  await mirror(0, student, '--check')
  assert((await mirror(0, student, '--import', archive)).includes('0 parts and 0 images'), 'a second one adds nothing')
})

step(
  'the first up with the archive on a web server is about as quick as one from a built mirror',
  async () => {
    const url = await serve((_, response) => createReadStream(archive).pipe(response))
    const named = `mirror: { archive: '${url}/class.tar', sha256: ${await hashOfFile(archive, 'sha256', 'hex')} }`
    const shipped = await readFile(join(project, 'inventory/local.yaml'), 'utf8')
    await writeFile(inventory, `${shipped.replace(/^lab: lab$/m, `lab: ${labName}`)}\n${named}\n`)
    await rm(student.XDG_CACHE_HOME, { recursive: true })
    hasLab = true
    const built = await run(0, teacher, 'up')
    await run(0, teacher, 'down', '--yes')
    const imported = await run(0, student, 'up')
    say(`  ${Math.round(imported.seconds)} s against ${Math.round(built.seconds)} s`)
    figure('first up with an archive', imported.seconds / built.seconds, { atMost: 1.3 }, 'times that')
  },
  firstUp,
)

step('the lab is stopped and started again', async () => {
  const stop = await run(0, student, 'stop')
  expect(changedIds(stop).filter(id => id.includes('local-host')).length, 'stopped hosts').toBe(5)
  assert(!stop.stderr.includes('Cutting the power'), 'all hosts shut down by themselves')
  await run(0, student, 'up')
  figure('changes of the next up', changedIds(await run(0, student, 'up')).length, { atMost: 0 }, '')
})

step('a truncated archive is refused', async () => {
  await truncate(archive, Math.floor((await stat(archive)).size / 2))
  assert((await mirror(64, student, '--import', archive)).includes('truncated'), 'the error names the cause')
})

afterAll(async () => {
  if (hasLab) await run(0, teacher, 'down', '--yes')
  await rm(folder, { recursive: true, force: true })
})
