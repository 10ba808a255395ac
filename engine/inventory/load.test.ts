import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { useEmptyFolder, writeFolder } from '../testing/scratch.ts'
import { loadInventory } from './load.ts'

const builtinFolder = fileURLToPath(new URL('../../inventory', import.meta.url))
const fixture = (path: string) => fileURLToPath(new URL(`fixtures/${path}`, import.meta.url))
const cwd = useEmptyFolder()

/** The variables that these inventories set; the playbooks' tests check that the roles have them. */
const roleVars = { 'control-plane': { ignorePreflightErrors: [] }, 'file-manager': { variant: '' } }
const load = (name: string) => loadInventory(name, { cwd, builtinFolder, roleVars })

describe('loading', () => {
  it('finds an inventory by name', async () => {
    const lab = await load('static')
    expect(lab).toMatchObject({ provider: 'static', source: 'upstream', settings: { user: 'debian' } })
    expect(lab.groups.get('cluster')).toEqual(['cp', 'worker1', 'worker2', 'worker3'])
  })

  it('accepts every inventory that comes with the project', async () => {
    const names = (await readdir(builtinFolder)).map(file => file.replace(/\.yaml$/, ''))
    expect(names).toEqual(expect.arrayContaining(['local', 'static']))
    for (const name of names) {
      const { groups, manualCluster } = await load(name)
      expect([...groups.keys()]).toEqual(
        expect.arrayContaining([
          'control-plane',
          'workers',
          'cluster',
          ...(manualCluster ? [] : ['storage', 'registry']),
        ]),
      )
    }
  })

  it('finds one by path, and uses that path in messages', async () => {
    await writeFile(join(cwd, 'mine.yaml'), 'lab: Mine\nprovider: static\nhosts: { a: { address: 192.0.2.1 } }\n')
    await expect(load('./mine.yaml')).rejects.toMatchObject({ exit: 64, failure: { place: 'mine.yaml:1:6' } })
  })

  it('reads one that Windows PowerShell has saved in UTF-16', async () => {
    const { hosts } = await load(fixture('utf16/lab.yaml'))
    expect(hosts).toMatchObject([{ name: 'w1', size: { address: '127.0.0.21' } }])
  })

  it.each([
    ['statik', 'inventory-not-found', 'did you mean static?'],
    ['./gone.yaml', 'inventory-not-found', 'Check the path, or use a built-in inventory: '],
    ['gone.txt', 'inventory-not-found', 'Check the path, or use a built-in inventory: '],
  ])('refuses %s', async (name, code, next) => {
    await expect(load(name)).rejects.toMatchObject({ exit: 64, failure: { code, next: expect.stringContaining(next) } })
  })

  it('uses the given path in messages about another folder', async () => {
    const path = join(writeFolder({ 'theirs.yaml': 'lab: Theirs\n' }), 'theirs.yaml')
    const error = await load(path).catch(error => error)
    expect(error).toMatchObject({ failure: { place: `${path}:1:1` } })
  })

  it('refuses a folder, and suggests a file', async () => {
    await expect(load(`${cwd}/`)).rejects.toMatchObject({
      exit: 64,
      failure: {
        code: 'inventory-unreadable',
        message: expect.stringContaining('is a folder'),
        next: expect.stringMatching(/^Give a file, or .*local/),
      },
    })
  })

  it.each([
    ['prod', 'prod', './prod'],
    ['prod', 'prod.yml', './prod.yml'],
    ['prod.yaml', 'prod.yml', './prod.yml'],
    ['./Prod.yaml', 'prod.yaml', './prod.yaml'],
    ['./pord.yaml', 'prod.yaml', './prod.yaml'],
  ])('suggests the file that was meant by %s: %s', async (given, there, named) => {
    await writeFile(join(cwd, there), 'lab: own\n')
    await expect(load(given)).rejects.toMatchObject({
      failure: { code: 'inventory-not-found', next: `There is ${named}: did you mean that?` },
    })
  })

  it('suggests a file in the given folder, or the import of an Ansible inventory', async () => {
    await mkdir(join(cwd, 'labs'))
    await writeFile(join(cwd, 'labs', 'own.yaml'), 'lab: own\n')
    await expect(load('./labs')).rejects.toMatchObject({ failure: { next: expect.stringContaining('labs/own.yaml') } })
    await mkdir(join(cwd, 'labs', 'group_vars'))
    await expect(load('./labs')).rejects.toMatchObject({
      failure: { next: expect.stringContaining('andamio import-ansible ./labs --out my.yaml') },
    })
  })

  it('treats a path below a file as missing', async () => {
    await writeFile(join(cwd, 'file'), '')
    await expect(load('file/mine.yaml')).rejects.toMatchObject({ failure: { code: 'inventory-not-found' } })
  })
})
