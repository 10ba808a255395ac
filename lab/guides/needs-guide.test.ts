import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { loadInventory } from '../../engine/inventory/load.ts'
import { formatGiB, sizeToBytes } from '../../engine/state/layout.ts'
import { requiredCapacity } from '../../providers/local/preflight.ts'
import * as roles from '../inventory/roles.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

/** The requirements of the built-in inventory, as `up` calculates them. */
const lab = await loadInventory('local', {
  cwd: '/',
  builtinFolder: fileURLToPath(new URL('../../inventory', import.meta.url)),
  roleVars: Object.fromEntries(Object.values(roles).map(({ name, vars }) => [name, vars])),
})
const given = lab.hosts.map(({ size }) => sizeToBytes(String(size.memory)))
const { memory, disk } = requiredCapacity(given)

it('all documents name the memory and disk that the built-in inventory needs', () => {
  const [needed, most] = [[memory, disk].map(formatGiB), formatGiB(given.reduce((sum, bytes) => sum + bytes, 0))]
  expect(read('inventory/local.yaml').replaceAll(/\n# /g, ' ')).toContain(
    `for the hosts ${needed[0]} of memory and ${needed[1]} of disk that are free`,
  )
  const guide = read('docs/reference/inventory.md')
  expect(guide).toMatch(new RegExp(`^\\| memory of the five hosts \\| ${needed[0]} \\| .* \\| ${most}, `, 'm'))
  expect(guide).toMatch(new RegExp(`^\\| their disks \\| ${needed[1]} \\| `, 'm'))
  expect(guide).toContain('55 % of the memory')
  expect(requiredCapacity([100]).memory).toBeCloseTo(55)
  expect(formatGiB(requiredCapacity([0]).disk)).toBe(formatGiB(2.5e9))
})

it('the README requires at least as much', () => {
  const [, least = '', room = ''] = /(\d+) GiB of memory, (\d+) GiB of disk/.exec(read('README.md')) ?? []
  expect(Number(least) * 2 ** 30).toBeGreaterThan(memory + 2 ** 30)
  expect(Number(room) * 2 ** 30).toBeGreaterThan(disk + 2 ** 30)
  expect(read('docs/reference/inventory.md')).toContain(`${least} GiB of memory and ${room} GiB of disk`)
})
