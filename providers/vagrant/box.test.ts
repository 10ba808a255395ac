import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { boxOf, checkBox } from './box.ts'
import { validateVagrantInventory } from './validate.ts'

const folder = useSharedFolder()
beforeEach(() => void vi.stubEnv('VAGRANT_HOME', folder))

const checksum = sha256('a box').replace('sha256:', '')

async function check(settings: string): Promise<string> {
  const text = `lab: box\nprovider: vagrant\nvagrant: { ${settings} }\nhosts: { one: { memory: 1G, cpus: 1 } }\n`
  const lab = parseInventory(join(folder, 'lab.yaml'), text, { roleVars: {}, needs: validateVagrantInventory })
  return checkBox(boxOf(lab), new AbortController().signal)
}

test('a file beside the inventory must exist, and have its checksum', async () => {
  const settings = `box: debian.box, boxSha256: ${checksum.toUpperCase()}`
  await expect(check(settings)).rejects.toThrow(`Cannot read the box ${folder}/debian.box`)
  writeFileSync(join(folder, 'debian.box'), 'half a box')
  await expect(check(settings)).rejects.toThrow('wrong checksum')
  writeFileSync(join(folder, 'debian.box'), 'a box')
  expect(await check(settings)).toContain('right checksum')
})

test.each(['box: ./debian.box', 'box: https://boxes.test/debian', `boxSha256: ${checksum}`])(
  'refuses %s alone',
  async settings => {
    await expect(check(settings)).rejects.toMatchObject({ failure: { code: 'inventory-invalid' } })
  },
)

test('a web page is not taken for the box', async () => {
  const url = await serve(({ url }, response) =>
    response.writeHead(200, { 'content-type': url === '/page' ? 'text/html' : 'application/gzip' }).end(),
  )
  await expect(check(`box: ${url}/page, boxSha256: ${checksum}`)).rejects.toThrow('a web page')
  expect(await check(`box: ${url}/file, boxSha256: ${checksum}`)).toContain('has it')
})

test('a name needs the registry only until Vagrant has the box', async () => {
  vi.stubEnv('VAGRANT_SERVER_URL', await serve((_, response) => response.writeHead(410).end()))
  await expect(check('')).rejects.toMatchObject({ failure: { next: expect.stringContaining('2026-12-31') } })
  mkdirSync(join(folder, 'boxes/debian-VAGRANTSLASH-bookworm64/12.1'), { recursive: true })
  expect(await check('')).toBe('Vagrant has debian/bookworm64')
})
