import { execFile } from 'node:child_process'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach, expect, it } from 'vitest'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import {
  currentValue,
  findSysctlBlocker,
  maxMapCount,
  noSharedSysctl,
  raiseSysctl,
  releaseSysctl,
  requiredMapCount,
  type SharedSysctl,
  sharedSysctl,
} from './shared-sysctl.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
let setting: SharedSysctl

beforeEach(async () => {
  setting = { name: 'vm.sample', file: join(folder, 'sample'), usersFolder: join(folder, 'ledger') }
  await writeFile(setting.file, '65530\n')
})

const wanted = 1_048_576

it('is raised with the first lab and restored with the last', async () => {
  await raiseSysctl('one', wanted, setting)
  await raiseSysctl('two', wanted, setting)
  expect(await currentValue(setting)).toBe(wanted)
  await releaseSysctl('one', setting)
  expect(await currentValue(setting)).toBe(wanted)
  await releaseSysctl('two', setting)
  expect(await currentValue(setting)).toBe(65530)
  await expect(stat(setting.usersFolder)).rejects.toThrow('ENOENT')
})

it('stays unchanged if it was high enough before the first lab', async () => {
  await writeFile(setting.file, '2000000\n')
  await raiseSysctl('one', wanted, setting)
  expect(await currentValue(setting)).toBe(2_000_000)
  await releaseSysctl('one', setting)
  expect(await currentValue(setting)).toBe(2_000_000)
})

it('remembers the original value even if the first run was killed and repeated', async () => {
  await raiseSysctl('one', wanted, setting)
  await raiseSysctl('one', wanted, setting)
  await releaseSysctl('one', setting)
  expect((await readFile(setting.file, 'utf8')).trim()).toBe('65530')
})

it('is unchanged when a lab that never needed it is released', async () => {
  await releaseSysctl('one', setting)
  expect(await currentValue(setting)).toBe(65530)
  await raiseSysctl('one', wanted, setting)
  await releaseSysctl('other', setting)
  expect(await currentValue(setting)).toBe(wanted)
})

/** Changes that `up` (or `down`) of a lab would report. */
async function changes(lab: string, leaves = false) {
  const resource = leaves ? noSharedSysctl({ lab }, setting) : sharedSysctl({ lab }, wanted, setting)
  if (resource.probe.of !== 'api') throw new Error('it asks this machine')
  const answer = await resource.probe.read(undefined)
  if (answer.is === 'unknown') throw new Error(answer.why)
  return resource.diff(answer, { change: () => false })
}

it('reports what it raises and restores, and keeps the value for a later lab', async () => {
  expect(await changes('one')).toEqual([{ attribute: 'value', before: 65530, after: wanted }])
  await raiseSysctl('one', wanted, setting)
  expect(await changes('one')).toEqual([])
  expect(await changes('two')).toEqual([{ attribute: 'kept for two', before: false, after: true }])
  expect(await changes('two', true)).toEqual([])
  await raiseSysctl('two', wanted, setting)
  expect(await changes('one', true)).toEqual([{ attribute: 'kept for one', before: true, after: null }])
  await releaseSysctl('one', setting)
  expect(await changes('two', true)).toEqual([{ attribute: 'value', before: wanted, after: 65530 }])
})

it("needs no change if the machine's own value is high enough", async () => {
  await writeFile(setting.file, '2000000\n')
  expect(await changes('one')).toEqual([])
  expect(await changes('one', true)).toEqual([])
})

it('allows a mapping for each page of the largest host', () => {
  expect(requiredMapCount([{ memory: '3G' }, { memory: '512M' }])).toBe(1_048_576)
  expect(requiredMapCount([{ memory: '3G' }, { memory: '16G' }])).toBe(4_194_304)
})

it.runIf(needs('root'))('refuses a machine that does not permit raising it, and names the required value', async () => {
  // /proc/sys is read-only, as in a container.
  const file = new URL('./shared-sysctl.ts', import.meta.url).href
  const look = `const { findSysctlBlocker, maxMapCount } = await import('${file}')
    console.log(JSON.stringify([await findSysctlBlocker(2 ** 30, maxMapCount), await findSysctlBlocker(1, maxMapCount)]))`
  const readOnly = ['--mount', 'sh', '-c', 'mount -o bind,ro /proc/sys /proc/sys && exec "$0" "$@"', process.execPath]
  const node = ['--input-type=module', '--eval', look]
  const { stdout } = await promisify(execFile)('unshare', [...readOnly, ...node])
  const value = await currentValue(maxMapCount)
  expect(JSON.parse(stdout)).toEqual([
    expect.objectContaining({
      code: 'local-hosts-impossible',
      cause: `vm.max_map_count is ${value}, hosts need 1073741824, and this machine does not permit changing it`,
      next: expect.stringContaining('sysctl -w vm.max_map_count=1073741824'),
    }),
    null,
  ])
  expect(await findSysctlBlocker(2 ** 30, maxMapCount)).toBeUndefined()
})
