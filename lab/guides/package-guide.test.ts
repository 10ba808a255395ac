import { existsSync } from 'node:fs'
import { mkdir, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { programsFolder } from '../../engine/inventory/called-as.mjs'
import { runForText, type TextResult } from '../../engine/process/testing/children.ts'
import type { ResourceEnd, RunEnd } from '../../engine/report/events.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { eventsOf } from '../testing/events-of.ts'
import { writeGuideProject } from '../testing/guide-project.ts'

const project = useSharedFolder()
const { commands } = await writeGuideProject(project)
const checkout = fileURLToPath(new URL('../..', import.meta.url))

/** Runs a command of the guide on a machine without labs. */
function run(command: string): Promise<TextResult> {
  const PATH = `${programsFolder}:${process.env.PATH}`
  const env = { ...process.env, PATH, XDG_STATE_HOME: join(project, 'state'), XDG_CONFIG_HOME: join(project, 'config') }
  return runForText('sh', ['-c', command], { cwd: project, env })
}

it('its playbook and role plan the resources that it describes, without a node_modules', async () => {
  const [check = '', up = ''] = commands
  expect(check).toBe(`${up} --check`)
  const { stdout, stderr } = await run(`${check} --json`)
  const events = eventsOf(stdout)
  const own = events.filter((event): event is ResourceEnd => 'role' in event && event.role === 'load-log')
  expect(new Set(own.map(({ host, kind, id }) => `${host} ${kind} ${id}`))).toEqual(
    new Set(
      ['worker1', 'worker2'].flatMap(host => [
        `${host} file /usr/local/bin/load-log`,
        `${host} systemd-unit load-log.service`,
      ]),
    ),
  )
  expect((events.at(-1) as RunEnd).failure, stderr).toBeUndefined()
})

it('the help and errors of its playbook name the command that runs it', async () => {
  await mkdir(join(project, 'node_modules'))
  await symlink(checkout, join(project, 'node_modules/andamio'))
  const { stdout } = await run('node site.mjs --help')
  expect(stdout).toMatch(/^Usage: node site\.mjs \[options\]/)
  const { exit, stderr } = await run('node site.mjs --inventroy site.yaml')
  expect([exit, stderr]).toEqual([64, expect.stringMatching(/place {3}node site\.mjs\n/)])
  const [, errors = ''] = /\((\.\.\/.+errors\.md)\)/.exec(stderr) ?? []
  expect(existsSync(join(project, errors)), errors).toBe(true)
})
