import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { describe, expect, it } from 'vitest'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { isPlain } from './program.mjs'

const playbooks = fileURLToPath(new URL('..', import.meta.url))
const folder = useSharedFolder()

const written = (name: string, text: string): string => {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

describe('a playbook', () => {
  it('of the project contains no TypeScript', () => {
    const names = readdirSync(playbooks).filter(name => name.endsWith('.mjs'))
    expect(names).toEqual(['down.mjs', 'up.mjs'])
    expect(names.filter(name => !isPlain(join(playbooks, name)))).toEqual([])
  })

  it('with TypeScript is detected, also if it only may load some', () => {
    const ours = join(playbooks, 'lib/playbook.mjs')
    const plain = (text: string) =>
      isPlain(written('it.mjs', `import { playbook } from ${JSON.stringify(ours)}\n${text}`))
    written('helper.mjs', "export { x } from './deep.mjs'\n")
    written('deep.mjs', "import './it.mjs'\nexport const x = 1\n")
    written('typed.mjs', "import { a } from './a.ts'\n")
    expect(plain('// from "./role.ts"\n/** @type {import("./role.ts").A} */')).toBe(true)
    expect(plain("import { readFile } from 'node:fs/promises'\nimport { $ } from 'zx'")).toBe(true)
    expect(plain("import { x } from './helper.mjs'")).toBe(true)
    expect(plain(`import '${pathToFileURL(ours)}'\nplaybook('site')`)).toBe(true)
    expect(plain(`import '${pathToFileURL(join(folder, 'typed.mjs'))}'`)).toBe(false)
    expect(plain("const { work } = await import('./role.ts')")).toBe(false)
    expect(plain("import './typed.mjs'")).toBe(false)
    expect(plain("await import(name + '.mjs')")).toBe(false)
    expect(plain("import './nowhere.mjs'")).toBe(false)
    expect(isPlain(join(folder, 'none.mjs'))).toBe(false)
  })
})

describe('the program', () => {
  const home = { ...process.env, XDG_CACHE_HOME: join(folder, 'cache'), XDG_STATE_HOME: join(folder, 'state') }
  async function run(file: string, env: NodeJS.ProcessEnv = home) {
    const child = spawn(process.execPath, [file, ...(file.endsWith('cli.mjs') ? ['status'] : []), '--json'], {
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const [output, errors] = [text(child.stdout), text(child.stderr)]
    const [status] = (await once(child, 'close')) as [number]
    const [slow = ''] = /^This program starts slowly.*/m.exec(await errors) ?? []
    return { status, output: (await output).replace(/"(at|seconds|memoryBytes)":[^,}]*/g, ''), slow }
  }
  const status = join(playbooks, 'lib/cli.mjs')
  const cache = () => {
    const [checkout = ''] = readdirSync(join(folder, 'cache/andamio/program')).filter(name => name !== 'gone')
    const path = join(folder, 'cache/andamio/program', checkout, 'current.json')
    return { path, manifest: JSON.parse(readFileSync(path, 'utf8')) as { folder: string; inputs: [string, string][] } }
  }

  it('is bundled once, and behaves like its sources', async () => {
    const first = await run(status)
    const made = cache().manifest
    expect(readdirSync(made.folder)).toEqual(['bundle.js', expect.stringMatching(/^status\.\d+\.cache$/)])
    expect(made.inputs.map(([path]) => path)).toContain(join(playbooks, '../lab/program/playbook.ts'))
    expect(await run(status)).toEqual(first)
    expect(cache().manifest.folder).toBe(made.folder)
    // With an import that makes it load from its sources.
    const fromSources = written(
      'status.mjs',
      `import { command } from '${playbooks}lib/playbook.mjs'\nawait command('status')\nasync () => import('./a.ts')\n`,
    )
    expect(isPlain(fromSources)).toBe(false)
    expect(await run(fromSources)).toEqual(first)
  })

  it('keeps its compiled code, and replaces a damaged cache of it', async () => {
    const { folder } = cache().manifest
    const file = join(folder, readdirSync(folder).find(name => name.endsWith('.cache')) ?? '')
    const { ino, size } = statSync(file)
    const expected = await run(status)
    expect(statSync(file).ino).toBe(ino)
    truncateSync(file, Math.floor(size / 2))
    expect(await run(status)).toEqual(expected)
    expect(statSync(file).ino).not.toBe(ino)
  })

  it('is bundled again if its script is damaged', async () => {
    const expected = await run(status)
    truncateSync(join(cache().manifest.folder, 'bundle.js'), 1000)
    expect(await run(status)).toEqual(expected)
  })

  it('is bundled again if a source has changed or its record is corrupt', async () => {
    const { path, manifest } = cache()
    const checkouts = dirname(dirname(path))
    for (const name of ['1-old', `${Date.now()}-young`]) mkdirSync(join(dirname(path), name))
    mkdirSync(join(checkouts, 'gone'))
    writeFileSync(join(checkouts, 'gone/current.json'), JSON.stringify({ root: join(folder, 'no-checkout') }))
    const [[source = ''] = [], ...others] = manifest.inputs
    writeFileSync(path, JSON.stringify({ ...manifest, inputs: [[source, '1 2 3 4'], ...others] }))
    const expected = await run(status)
    expect(cache().manifest.folder).not.toBe(manifest.folder)
    expect(readdirSync(checkouts)).not.toContain('gone')
    expect(readdirSync(dirname(path)).filter(name => /-(old|young)$/.test(name))).toEqual([
      expect.stringMatching(/young/),
    ])
    writeFileSync(path, '{')
    expect(await run(status)).toEqual(expected)
    expect(cache().manifest.inputs.length).toBe(manifest.inputs.length)
  })

  it("runs with a role in up.mjs that imports 'andamio'", async () => {
    const copy = join(folder, 'checkout')
    cpSync(playbooks, join(copy, 'playbooks'), { recursive: true })
    cpSync(join(playbooks, '../package.json'), join(copy, 'package.json'))
    for (const name of ['engine', 'inventory', 'lab', 'node_modules'])
      symlinkSync(join(playbooks, '..', name), join(copy, name))
    const role = "defineRole({ name: 'mine', summary: 'Nothing.', resources: () => [] })"
    written('checkout/mine.mjs', `import { defineRole } from 'andamio'\nexport const mine = ${role}\n`)
    const plays = readFileSync(join(playbooks, 'up.mjs'), 'utf8').replace('[roles.base]', '[roles.base, mine]')
    const up = written('checkout/playbooks/up.mjs', `${plays}\nimport { mine } from '../mine.mjs'\n`)
    expect(execFileSync(process.execPath, [up, '--help'], { env: home, encoding: 'utf8' })).toContain('--check')
    const [edited, shipped] = [await run(join(copy, 'playbooks/lib/cli.mjs')), await run(status)]
    expect([edited.status, edited.output.includes('"run.end"')]).toEqual([shipped.status, true])
  })

  it('runs from its sources if the cache cannot be used, and reports it', async () => {
    const expected = { ...(await run(status)), slow: expect.stringContaining('in /dev/null') }
    expect(await run(status, { ...home, XDG_CACHE_HOME: '/dev/null' })).toEqual(expected)

    // Other users could have put a program there.
    const shared = join(folder, 'shared')
    await run(status, { ...home, XDG_CACHE_HOME: shared })
    const [checkout = ''] = readdirSync(join(shared, 'andamio/program'))
    chmodSync(join(shared, 'andamio/program', checkout), 0o777)
    expect((await run(status, { ...home, XDG_CACHE_HOME: shared })).slow).toContain('other users can write to it')
  })
})
