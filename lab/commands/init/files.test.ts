// `init` in a folder full of leftovers, and on a full disk.
import { execFileSync } from 'node:child_process'
import { chmodSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test, vi } from 'vitest'
import { sh } from '../../../engine/shell/sh.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { limits } from '../../../kube/manifest/read/parsed.ts'
import { emptyImage, pod, writeProject } from '../../apps/testing/project.ts'
import { callCommand } from '../../testing/in-process.ts'
import { init, useInit } from '../../testing/init-project.ts'
import { writeLabProject } from '../../testing/plan-project.ts'

useInit()

const project = { 'k8s/web.yaml': pod('web'), Dockerfile: emptyImage }

test('a large folder that .dockerignore lists changes neither the entry nor the plan', async () => {
  vi.spyOn(limits as { folderEntries: number }, 'folderEntries', 'get').mockReturnValue(100)
  const dataset = Object.fromEntries(Array.from({ length: 101 }, (_, index) => [`dataset/${index}.jpg`, '']))
  const { entry, up } = await init({ ...project, ...dataset, '.dockerignore': 'dataset\nk8s\n' })
  expect(entry).toEqual({ folder: '.', manifests: './k8s', images: { web: '.' } })
  expect((await up({ entry })).exit).toBe(2)
})

test('a broken link among the manifests is named', async () => {
  const folder = writeProject(project)
  symlinkSync('../moved', join(folder, 'k8s/old.yaml'))
  const out = join(folder, 'andamio.yaml')
  expect(await callCommand('init', [folder, '--from', 'single', '--out', out])).toBe(0)
  expect(readFileSync(out, 'utf8')).toContain('manifests: ./k8s')
  expect(vi.mocked(console.error).mock.calls.join()).toContain('old.yaml is a link to ../moved, which does not exist')
})

test('the plan names a line of a Dockerfile in Windows-1252, but not a comment', async () => {
  const Dockerfile = Buffer.from(`# Año\n${emptyImage}ENV TITLE=Año\n`, 'latin1')
  const { output } = await writeLabProject({ ...project, Dockerfile }).up()
  expect(output).toMatch(/not UTF-8 place \S*Dockerfile:3 /)
})

test('the plan accepts scripts with CRLF, which the build converts', async () => {
  const Dockerfile = 'FROM debian:13-slim\nCOPY start.sh mvnw /\nRUN ./mvnw\nCMD ["./start.sh"]\n'
  const scripts = { 'start.sh': '#!/bin/sh\r\nsleep 9\r\n', mvnw: '#!/bin/sh\r\ntrue\r\n' }
  const { folder, up } = writeLabProject({ ...project, Dockerfile, ...scripts })
  for (const name of Object.keys(scripts)) chmodSync(join(folder, name), 0o755)
  expect(await up()).toMatchObject({ exit: 2, fatal: [], advice: [] })
})

test.each([
  ['images', 200, '.'],
  ['replace', 1000, 'keep'],
])('an entry whose %s has more than %d keys is refused', async (field, limit, value) => {
  const keys = Object.fromEntries(Array.from({ length: limit + 1 }, (_, index) => [`name${index}`, value]))
  const { exit, output } = await writeLabProject(project).up({ entry: { [field]: keys } })
  expect(output).toContain(`apps.shop.${field}: has ${limit + 1} entries, more than ${limit}`)
  expect(exit).toBe(64)
})

test.runIf(needs('root', 'unshare'))('a full disk leaves no inventory, and init works once there is space', () => {
  const command = [
    process.execPath,
    fileURLToPath(new URL('../../../playbooks/lib/cli.mjs', import.meta.url)),
    'init',
    '--from',
    'single',
  ]
  const script = sh`exec 2>&1; mount -t tmpfs -o size=64k none "$1"; cp -r ${writeProject(project)}/. "$1"; cd "$1"
cat /dev/zero >filler 2>/dev/null
${command}; echo "exit $? with" *
rm filler; ${command} >/dev/null; echo "exit $? with" *`
  const output = execFileSync('unshare', ['--mount', 'sh', '-c', script, 'sh', writeFolder()]).toString()
  expect(output).toContain('Free some space')
  expect(output.match(/^exit .*/gm)).toEqual([
    'exit 64 with Dockerfile filler k8s',
    'exit 0 with Dockerfile andamio.yaml k8s',
  ])
})
