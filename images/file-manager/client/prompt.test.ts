import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { partialPrefix } from '../protocol/messages.ts'
import { createHome } from '../testing/client.ts'
import { useLabs } from '../testing/lab.ts'
import { bundleProgram } from '../testing/one-file.ts'
import { everythingIn } from '../testing/serving.ts'
import { keys, Terminal } from '../testing/terminal.ts'

suiteNeeds('linux', 'openssl')

const { lab, folder, made } = useLabs()
const program = await bundleProgram('client', folder())
const terminals: Terminal[] = []
afterEach(() => {
  for (const terminal of terminals.splice(0)) terminal.close()
})

const { tab, enter, up, ctrlC, ctrlD } = keys

/** Starts the client at its prompt, in an empty folder. */
async function startPrompt() {
  const there = await lab()
  const here = folder()
  const terminal = new Terminal(
    [program, `127.0.0.1:${there.broker.port}`],
    here,
    createHome(folder(), made, '127.0.0.1'),
  )
  terminals.push(terminal)
  expect(await terminal.waitFor(/^> /m)).toBe('Connected to 127.0.0.1, served by one.\n> ')
  const run = async (line: string): Promise<string> => {
    terminal.type(line + enter)
    return (await terminal.waitFor(/\n> /)).slice(0, -3)
  }
  return { ...there, here, terminal, run }
}

test("runs the commands of the lab's demo", async () => {
  const { data, here, terminal, run } = await startPrompt()
  const texts = { 'test1.txt': 'Este es el archivo de prueba 1\n', 'test2.txt': 'dos\n', 'demo.txt': 'demo\n' }
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(here, name), text)
  expect(await run('ls')).toMatch(/demo\.txt\n.*test1\.txt\n.*test2\.txt\n3 files here/)
  expect(await run('lls')).toContain('No files on the server.')
  expect(await run('upload test1.txt')).toContain('Uploaded test1.txt (31 B).')
  expect(await run('upload test2.txt')).toContain('Uploaded test2.txt (4 B).')
  expect(await run('upload demo.txt')).toContain('Uploaded demo.txt (5 B).')
  expect(await run('lls')).toMatch(/demo\.txt\n.*test1\.txt\n.*test2\.txt\n3 files on the server/)
  expect(await run('download test1.txt')).toContain('test1.txt already exists locally and is identical.')
  terminal.type(`exit${enter}`)
  expect(await terminal.exit()).toBe(0)
  expect(everythingIn(data)).toEqual(Object.keys(texts).sort())
  expect(readFileSync(join(data, 'test1.txt'), 'utf8')).toBe(texts['test1.txt'])
})

test('tab completes commands, local names and remote names, and the up key recalls earlier commands', async () => {
  const { data, here, terminal } = await startPrompt()
  mkdirSync(join(here, 'sub'))
  for (const name of ['two words.txt', 'sub/inner.txt', 'bad\x1b[2Jname']) writeFileSync(join(here, name), 'x')
  for (const name of ['remote one.txt', 'remote two.txt']) writeFileSync(join(data, name), 'x')
  terminal.type(`upl${tab}`)
  await terminal.waitFor(/upload /)
  terminal.type(`tw${tab}`)
  await terminal.waitFor(/two\\ words\.txt /)
  terminal.type(`su${tab}`)
  await terminal.waitFor(/sub\//)
  terminal.type(`in${tab}`)
  await terminal.waitFor(/inner\.txt /)
  terminal.type(enter)
  await terminal.waitFor(/Uploaded sub\/inner\.txt \(1 B\)\.\n> |Uploaded two words.txt \(1 B\)\.\n> /)
  terminal.type(`download "rem${tab}`)
  await terminal.waitFor(/"remote /)
  terminal.type(`t${tab}`)
  await terminal.waitFor(/two\.txt" /)
  terminal.type(enter)
  await terminal.waitFor(/Downloaded remote two\.txt \(1 B\)\.\n> /)
  terminal.type(up + up)
  await terminal.waitFor(/upload two\\ words\.txt sub\/inner\.txt/)
  expect(everythingIn(data)).toEqual(['inner.txt', 'remote one.txt', 'remote two.txt', 'two words.txt'])
})

test('Ctrl-C cancels a transfer and leaves no visible file; pressed twice at an empty prompt, it exits', async () => {
  const { data, here, gate, terminal, run } = await startPrompt()
  writeFileSync(join(here, 'big'), randomBytes(30_000_000))
  gate.after(5_000_000, () => {
    gate.hold()
    terminal.type(ctrlC)
  })
  terminal.type(`upload big${enter}`)
  await terminal.waitFor(/\^C/)
  gate.release()
  await terminal.waitFor(/Interrupted\. Run the same command again to resume\.\n> /)
  expect(everythingIn(data).filter(name => !name.startsWith(partialPrefix))).toEqual([])
  expect(await run('upload big')).toMatch(/Uploaded big \(28\.6 MiB, [0-9.]+ [KM]iB from an earlier attempt/)
  expect(readFileSync(join(data, 'big')).equals(readFileSync(join(here, 'big')))).toBe(true)
  terminal.type(`half a line${ctrlC}`)
  await terminal.waitFor(/half a line\^C\n> /)
  terminal.type(ctrlC)
  await terminal.waitFor(/\(Ctrl-C again, Ctrl-D or exit to leave\)\n> /)
  terminal.type(ctrlC)
  expect(await terminal.exit()).toBe(130)
})

test('shows progress on one line, and removes it at the end', async () => {
  const { here, terminal } = await startPrompt()
  writeFileSync(join(here, 'big'), randomBytes(80_000_000))
  terminal.type(`upload big${enter}`)
  // The rate appears after a second; the upload may be faster.
  await terminal.waitFor(/big {2}\[#*>\.*\] +\d+% {2}[0-9.]+ [KM]?i?B of 76\.3 MiB/)
  await terminal.waitFor(/Uploaded big \(76\.3 MiB.*\)\.\n> /)
})

test('asks before it replaces a file', async () => {
  const { data, here, terminal } = await startPrompt()
  writeFileSync(join(data, 'a'), 'theirs')
  writeFileSync(join(here, 'a'), 'mine')
  terminal.type(`download a${enter}`)
  await terminal.waitFor(/a already exists locally and differs\. Replace it\? \[y\/N\/all\] /)
  terminal.type(`n${enter}`)
  await terminal.waitFor(/error: a already exists.*\n(.*\n)?> /)
  expect(readFileSync(join(here, 'a'), 'utf8')).toBe('mine')
  terminal.type(`download a${enter}`)
  await terminal.waitFor(/\[y\/N\/all\] /)
  terminal.type(ctrlC)
  await terminal.waitFor(/Interrupted\..*\n> /)
  terminal.type(`download a${enter}`)
  await terminal.waitFor(/\[y\/N\/all\] /)
  terminal.type(`y${enter}`)
  await terminal.waitFor(/Downloaded a \(6 B\)\.\n> /)
  expect(readFileSync(join(here, 'a'), 'utf8')).toBe('theirs')
})

test('reports a lost connection above the typed line, and reconnects with the next command; Ctrl-D exits', async () => {
  const { gate, terminal } = await startPrompt()
  terminal.type('ll')
  await terminal.waitFor(/ll/)
  gate.cut()
  await terminal.waitFor(/The connection to one was lost: .*\. The next command connects\sagain\.\n> ll/)
  terminal.type(`s${enter}`)
  await terminal.waitFor(/Connected to 127\.0\.0\.1, served by one\.\nNo files on the server\.\n> /)
  terminal.type(ctrlD)
  expect(await terminal.exit()).toBe(0)
})
