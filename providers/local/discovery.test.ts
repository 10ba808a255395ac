import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { writeRecord } from '../../engine/state/subnet.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { findNameConflict } from './discovery.ts'
import { labNames } from './names.ts'

const folder = useEmptyFolder()
beforeEach(async () => {
  await mkdir(join(folder, 'netns'))
  await mkdir(join(folder, 'net'))
})

const foreignLab = (uid: number) =>
  findNameConflict({ lab: 'unit-test', record: join(folder, 'unit-test', 'network.json') }, uid, {
    namespaces: join(folder, 'netns'),
    links: join(folder, 'net'),
  })

const { namespace, uplink } = labNames('unit-test')

it('does not exist if this machine shows no part of it', async () => {
  expect(await foreignLab(0)).toBeUndefined()
  expect(await foreignLab(1000)).toBeUndefined()
})

it.each([
  ['network namespace', `netns/${namespace}`],
  ['cable', `net/${uplink}`],
])('is found by its %s, and an ordinary user is advised to use sudo', async (_, part) => {
  await writeFile(join(folder, part), '')
  expect(await foreignLab(1000)).toMatchObject({ code: 'lab-name-taken', next: expect.stringMatching(/ with sudo\. /) })
  expect(await foreignLab(0)).toMatchObject({ code: 'lab-name-taken', next: expect.not.stringContaining('sudo') })
})

it('is not reported if the lab was made from this state folder', async () => {
  await writeFile(join(folder, 'netns', namespace), '')
  writeRecord(join(folder, 'unit-test', 'network.json'), { subnet: '10.55.0.0/24', addresses: {} })
  expect(await foreignLab(0)).toBeUndefined()
})
