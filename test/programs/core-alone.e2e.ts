/** A copy of the checkout without the course material and its entries passes the type check, and plans a user's app. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { project } from '../support/run-playbook.ts'

const copy = useSharedFolder()
const core = 'engine kube lab mirror playbooks providers roles systems'.split(' ')

function edit(file: string, change: (text: string) => string): void {
  writeFileSync(join(copy, file), change(readFileSync(join(copy, file), 'utf8')))
}

beforeAll(() => {
  const filter = (path: string) => !/\.test\.ts$|-fixture\.ts$|\/(testing|architecture|fixtures)$/.test(path)
  for (const name of [...core, 'images', 'inventory', 'manifests', 'package.json', 'tsconfig.json'])
    cpSync(join(project, name), join(copy, name), { recursive: true, filter })
  symlinkSync(join(project, 'node_modules'), join(copy, 'node_modules'))
  for (const list of ['lab/course.ts', 'lab/program/commands.mjs'])
    edit(list, text => text.replace(/^.*'(\.\.\/)+course\/.*\n/gm, ''))
  edit('lab/course.ts', text => text.replace(/^ {2}(systems|roles): \{[^}]*\}/gm, '  $1: {}'))
  edit('tsconfig.json', text => {
    const { compilerOptions } = JSON.parse(text)
    const { tsBuildInfoFile: _, ...options } = compilerOptions
    return JSON.stringify({ compilerOptions: { ...options, incremental: false }, include: core })
  })
})

test('the core passes the type check', async () => {
  expect(await runForText('node_modules/.bin/tsc', [], { cwd: copy })).toMatchObject({ exit: 0, stdout: '' })
})

test("the core plans a lab with a user's app", async () => {
  const cwd = join(copy, 'practica')
  cpSync(join(project, 'test/support/assignment/practica'), cwd, { recursive: true })
  const env = {
    ...process.env,
    XDG_STATE_HOME: join(copy, 'state'),
    XDG_CACHE_HOME: join(copy, 'cache'),
    ANDAMIO_NO_REGISTRY_CHECK: '1',
  }
  const andamio = (...args: string[]) =>
    runForText(process.execPath, ['../playbooks/lib/cli.mjs', ...args], { cwd, env })
  expect((await andamio('--help')).stdout).not.toContain('grade')
  expect(await andamio('init', '--from', 'local')).toMatchObject({ exit: 0 })
  expect(await andamio('up', '--check')).toMatchObject({ exit: 2, stdout: expect.stringMatching(/runs +.*practica/) })
})
