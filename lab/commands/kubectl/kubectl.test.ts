import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readOptions } from '../../../engine/play/read-options.mjs'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { relocateFiles } from './kubectl.ts'

const folder = useSharedFolder()
mkdirSync(join(folder, 'more'))
for (const file of ['web.yaml', 'more/db.yaml']) writeFileSync(join(folder, file), '')

const split = (line: string): string[] => line.split(' ').map(word => word.replace('~', folder))

test.each([
  ['-n shop get pods -v 6', undefined, '-n shop get pods -v 6'],
  ['get pods --inventory ec2 -A', 'ec2', 'get pods -A'],
  ['-i ec2 exec -i web -- ls --inventory x', 'ec2', 'exec -i web -- ls --inventory x'],
  ['--inventory=ec2 -- get --help', 'ec2', 'get --help'],
])('of `%s`, only the inventory is not for kubectl', (line, inventory, args) => {
  const about = { summary: '', uses: ['inventory'], rest: { name: 'argument', help: '', flags: true } } as const
  expect(readOptions('kubectl', split(line), about)).toEqual({ values: { inventory }, args: split(args) })
})

test.each([
  ['apply -f ~', 'apply -f /copy~', '~/web.yaml'],
  ['apply -R --filename=~', 'apply -R --filename=/copy~', '~/more/db.yaml ~/web.yaml'],
  ['create cm x --from-file key=~/web.yaml', 'create cm x --from-file key=/copy~/web.yaml', '~/web.yaml'],
])('`%s` gets copies of its files', async (line, args, files) => {
  expect(await relocateFiles(split(line), '/copy')).toEqual({ args: split(args), files: split(files) })
})

test.each([
  'apply -f -',
  'apply -f ~/missing',
  '-n shop logs -f ~',
  'exec web -- tail -f ~/web.yaml',
])('`%s` names no local file', async line =>
  expect(await relocateFiles(split(line), '/copy')).toEqual({ args: split(line), files: [] }))
