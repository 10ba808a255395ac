import { execFileSync, spawnSync } from 'node:child_process'
import { globSync, mkdirSync, symlinkSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const cli = fileURLToPath(new URL('./cli.mjs', import.meta.url))
const run = (...args: readonly string[]) => spawnSync(process.execPath, [cli, ...args], { encoding: 'utf8' })

test('every folder with a command is in the list', () => {
  const { stdout } = run()
  const commands = [...stdout.matchAll(/^ {2}([a-z][\w-]*) {2,}\S/gm)].map(([, name]) => name)
  const names = globSync('{lab,course}/commands/*/command.mjs', { cwd: project }).map(file => basename(dirname(file)))
  expect(commands.sort()).toEqual(names.sort())
})

test('passes the remaining arguments to the command', () => {
  expect(run('ssh', '--help').stdout).toMatch(/^Usage: \S.* \[options\] <host> \[command\.\.\.\]/)
  expect(run('import-ansible').stderr).toContain("missing required argument 'files'")
})

test('refuses an unknown command, and suggests the closest one', () => {
  expect(run('stauts')).toMatchObject({
    status: 64,
    stdout: '',
    stderr: expect.stringContaining('did you mean status?'),
  })
  expect(execFileSync(process.execPath, [cli, '--version'], { encoding: 'utf8' })).toMatch(/^\d+\.\d+\.\d+\n$/)
})

test.each([
  ['start', 'did you mean up?'],
  ['destroy --yes', 'did you mean down? (remove the lab)'],
  ['delete pod web', 'did you mean kubectl?'],
  ['-i ec2 up', 'options follow the command'],
])('`%s` gets a hint, and runs nothing', (line, hint) => {
  expect(run(...line.split(' '))).toMatchObject({ status: 64, stdout: '', stderr: expect.stringContaining(hint) })
})

test('`version` prints the version', () => expect(run('version').stdout).toMatch(/^\d+\.\d+\.\d+\n$/))

test.each([
  ['up --source ', 'mirror\nupstream\n'],
  ['test --prov', '--provider\n'],
  ['exec all -- ls --in', ''],
])('completes `%s`', (line, candidates) => expect(run('__complete', ...line.split(' ')).stdout).toBe(candidates))

const folder = useEmptyFolder()

test.each([
  ['bin/andamio', 'andamio'],
  ['node_modules/.bin/andamio', 'npx andamio'],
])('called as %s, help and errors say `%s`', (path, typed) => {
  const link = join(folder, path)
  mkdirSync(dirname(link), { recursive: true })
  symlinkSync(cli, link)
  const call = (...args: string[]) => spawnSync(process.execPath, [link, ...args], { encoding: 'utf8' })
  expect(call('help', 'stop').stdout).toContain(`Usage: ${typed} stop [options]`)
  expect(call('stop', '--yes', '--what').stderr).toMatch(new RegExp(`'--what'\\s+place +${typed} stop`))
})
