import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { flow } from '../protocol/limits.ts'
import { partialPrefix } from '../protocol/messages.ts'
import { useLabs } from '../testing/lab.ts'
import { everythingIn } from '../testing/serving.ts'
import { PartialDownloads } from './download.ts'

suiteNeeds('openssl')

const { lab, folder } = useLabs()

const early = 2_000_000
/** Larger than what is in flight after `early` bytes: a sender is never more than one window ahead of its reader. */
const content = randomBytes(early + flow.window + 2_000_000)

const same = (path: string, expected = content): boolean => readFileSync(path).equals(expected)
const shown = (where: string): string[] => everythingIn(where).filter(name => !name.startsWith(partialPrefix))

describe('an upload', () => {
  test('resumes by itself on another server after a lost connection', async () => {
    const { data, gate, client: start, addServer } = await lab()
    const client = start()
    client.write('big', content)
    const { port } = await addServer()
    gate.after(early, () => {
      gate.target = port
      gate.cut()
    })
    expect(await client.run('upload big')).toBe(0)
    expect(client.eventsOf('lost')).toHaveLength(1)
    expect(client.eventsOf('connected')).toHaveLength(2)
    expect(client.eventsOf('transfer.end')[0]).toMatchObject({
      outcome: 'done',
      resumed: expect.toSatisfy(n => n > 0),
    })
    expect(same(join(data, 'big'))).toBe(true)
    expect(everythingIn(data)).toEqual(['big'])
  })

  test('leaves no visible file after an interrupt, and resumes later on another server', async () => {
    const { data, gate, client: start, addServer } = await lab()
    const client = start()
    client.write('big', content)
    const abort = new AbortController()
    gate.after(early, () => abort.abort())
    expect(await client.run('upload big', abort.signal)).toBe(130)
    expect(shown(data)).toEqual([])
    gate.target = (await addServer()).port
    gate.cut()
    expect(await client.run('upload big')).toBe(0)
    expect(client.eventsOf('transfer.end')[0]).toMatchObject({ resumed: expect.toSatisfy(n => n > 0) })
    expect(same(join(data, 'big'))).toBe(true)
    expect(everythingIn(data)).toEqual(['big'])
  })

  test('starts from the beginning if the file has changed since the interrupt', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    client.write('big', content)
    const abort = new AbortController()
    gate.after(early, () => abort.abort())
    expect(await client.run('upload big', abort.signal)).toBe(130)
    const changed = Buffer.from(content).fill(7, 0, 10)
    client.write('big', changed)
    expect(await client.run('upload big')).toBe(0)
    expect(client.eventsOf('transfer.end')).toMatchObject([{ resumed: 0 }])
    expect(same(join(data, 'big'), changed)).toBe(true)
  })

  test('fails if the file changes meanwhile, and keeps the old one on the server', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    const path = client.write('big', content)
    writeFileSync(join(data, 'big'), 'old')
    gate.after(early, () => utimesSync(path, 5, 5))
    expect(await client.run('upload big')).toBe(70)
    expect(client.problems()).toEqual(['big was changed while it was read'])
    expect(readFileSync(join(data, 'big'), 'utf8')).toBe('old')
  })

  test('of hundreds of small files completes after a lost connection', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    for (let i = 0; i < 500; i++) client.write(`f${i}`, randomBytes(1000))
    gate.after(200_000, () => gate.cut())
    expect(await client.run('upload f*')).toBe(0)
    expect(client.eventsOf('lost')).toHaveLength(1)
    expect(everythingIn(data)).toEqual(everythingIn(client.folder))
  })
})

describe('a download', () => {
  test('resumes by itself after a lost connection', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    writeFileSync(join(data, 'big'), content)
    gate.after(early, () => gate.cut())
    expect(await client.run('download big')).toBe(0)
    expect(client.eventsOf('lost')).toHaveLength(1)
    expect(client.eventsOf('transfer.end')[0]).toMatchObject({ resumed: expect.toSatisfy(n => n > 0) })
    expect(same(join(client.folder, 'big'))).toBe(true)
    expect(everythingIn(client.folder)).toEqual(['big'])
  })

  test('leaves no visible file after an interrupt, and resumes later', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    writeFileSync(join(data, 'big'), content)
    const abort = new AbortController()
    gate.after(early, () => abort.abort())
    expect(await client.run('download big', abort.signal)).toBe(130)
    expect(shown(client.folder)).toEqual([])
    expect(await client.run('ls')).toBe(0)
    expect(client.eventsOf('listed')).toMatchObject([{ files: [] }])
    expect(await client.run('download big')).toBe(0)
    expect(client.eventsOf('transfer.end')[0]).toMatchObject({ resumed: expect.toSatisfy(n => n > 0) })
    expect(same(join(client.folder, 'big'))).toBe(true)
    expect(everythingIn(client.folder)).toEqual(['big'])
  })

  test('does not replace a file that was created meanwhile', async () => {
    const { data, gate, client: start } = await lab()
    const client = start()
    writeFileSync(join(data, 'big'), content)
    gate.after(early, () => client.write('big', 'mine'))
    expect(await client.run('download big')).toBe(70)
    expect(client.problems()).toEqual(['big already exists locally and differs'])
    expect(readFileSync(join(client.folder, 'big'), 'utf8')).toBe('mine')
    expect(shown(client.folder)).toEqual(['big'])
  })

  test.each([content.length, 1_000_000])(
    'starts from the beginning if the file was replaced by %i bytes',
    async size => {
      const { data, gate, client: start } = await lab()
      const client = start()
      writeFileSync(join(data, 'big'), content)
      const abort = new AbortController()
      gate.after(early, () => abort.abort())
      expect(await client.run('download big', abort.signal)).toBe(130)
      const changed = Buffer.from(content.subarray(0, size)).fill(7, 0, 10)
      writeFileSync(join(data, 'big'), changed)
      expect(await client.run('download big')).toBe(0)
      expect(client.eventsOf('transfer.end')).toMatchObject([{ resumed: 0 }])
      expect(same(join(client.folder, 'big'), changed)).toBe(true)
      expect(everythingIn(client.folder)).toEqual(['big'])
    },
  )
})

describe('the partial file of an interrupted download', () => {
  const pathOf = (where: string): string =>
    new PartialDownloads(where).claim('name').path.replace(/\.\d+-[0-9a-f]+$/, '')

  test.each([
    ['after a clean end', '', true],
    ['of a killed process', '.4194305-00000000', true],
    ['of a running process', `.${process.pid}-00000000`, false],
    ['with an unknown name', '.x', false],
  ])('%s is resumed: %s', (_, end, taken) => {
    const where = folder()
    const path = pathOf(where) + end
    writeFileSync(path, 'part')
    const claimed = new PartialDownloads(where).claim('name')
    expect([claimed.left, existsSync(path)]).toEqual([taken, !taken])
    expect(new PartialDownloads(where).claim('another').left).toBe(false)
  })

  test('is removed after a day, unless a running process writes it', () => {
    const where = folder()
    const paths = ['', '.4194305-00000000', `.${process.pid}-00000000`].map(end => pathOf(where) + end)
    for (const path of paths) writeFileSync(path, 'part')
    new PartialDownloads(where, Date.now() + 23 * 3600_000)
    expect(paths.map(path => existsSync(path))).toEqual([true, true, true])
    new PartialDownloads(where, Date.now() + 25 * 3600_000)
    expect(paths.map(path => existsSync(path))).toEqual([false, false, true])
  })
})

test('a session continues after its server and its broker were stopped', async () => {
  const { data, gate, broker, client: start, addServer } = await lab()
  const client = start()
  writeFileSync(join(data, 'a'), 'x')
  expect(await client.run('lls')).toBe(0)
  await broker.close(0)
  gate.target = (await addServer()).port
  gate.cut()
  expect(await client.run('lls')).toBe(0)
  expect(client.eventsOf('listed')).toMatchObject([{ files: [{ name: 'a' }] }])
  await gate.close()
  expect(await client.run('lls')).toBe(69)
})

test('a session opens although seven connections in a row reach no server', async () => {
  const { gate, client: start } = await lab()
  gate.drops = 7
  expect((await start().link.session()).usable).toBe(true)
  expect(gate.drops).toBe(0)
})
