import { mkdir, truncate, writeFile } from 'node:fs/promises'
import { beforeEach, expect, test } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { runLocalScript } from './command.ts'
import { readFileSystem, repairFileSystem } from './file-system.ts'
import { rootNetworkContext } from './namespaces.ts'

suiteNeeds('linux', '/sbin/mkfs.ext4')

const layout = labLayout(useEmptyFolder()).host('cp')
const debugfs = (request: string) => runLocalScript('debugfs', sh`debugfs -w -R ${request} ${layout.disk}`)

beforeEach(async () => {
  await mkdir(layout.folder, { recursive: true })
  await writeFile(layout.seed, '')
  await runLocalScript('mkfs', sh`mkfs.ext4 -q -b 4096 -L trixie ${layout.disk} 32M`)
})

test('notices a disk that has grown without its file system', async () => {
  expect(await readFileSystem(layout.disk)).toEqual({ label: 'trixie', hasErrors: false, fillsDisk: true })
  await truncate(layout.disk, 2 ** 26)
  expect(await readFileSystem(layout.disk)).toMatchObject({ fillsDisk: false })
})

test.runIf(needs('root'))('clears a recorded error', async () => {
  await debugfs('ssv state 3')
  expect(await readFileSystem(layout.disk)).toMatchObject({ hasErrors: true })
  expect(await repairFileSystem(layout, rootNetworkContext)).toBeUndefined()
  expect(await readFileSystem(layout.disk)).toMatchObject({ hasErrors: false })
})

test.runIf(needs('root'))('leaves a repair that could lose files to the user', async () => {
  await debugfs('clri /')
  await debugfs('ssv state 3')
  expect(await repairFileSystem(layout, rootNetworkContext)).toContain('RUN fsck MANUALLY')
})
