/**
 * An ordinary user installs andamio once, and types the README's commands for "Your own project" in a public project
 * outside the checkout. Only its base image is changed, to the mirror's. Needs root.
 * npm run e2e -- installed-project FOLDER      with a clone of jion/k8s-helm-demo in FOLDER/jion
 */
import assert from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'vitest'
import { parseDocument } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { checkOut, publicProjects, useMirrorBases } from '../support/apps/public-projects.ts'
import { installGlobally, withProgramsOnPath } from '../support/global-install.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'

const [clones] = process.argv.slice(2)
const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'installed')
const label = publicProjects.find(({ repository }) => repository === 'jion/k8s-helm-demo') ?? assert.fail()
const greeting = 'Hello K8s!'
let folder: string

/** Throws unless the command succeeds. */
async function type(command: string): Promise<string> {
  const output = await user.sh(sh`cd ${folder}; ${withProgramsOnPath} bash -ec ${command} 2>&1`)
  say(`$ ${command}\n${output}`)
  return output
}

function expectInTest(text: string): void {
  const path = join(folder, 'andamio.yaml')
  const inventory = parseDocument(readFileSync(path, 'utf8'))
  const [app] = Object.keys(inventory.toJS().apps)
  inventory.setIn(['apps', app, 'test'], [{ http: 'service/greeting-service', expect: { body: { contains: text } } }])
  writeFileSync(path, String(inventory))
}

step('the installed command describes the project', async () => {
  assert(clones, 'a folder with the clone is given')
  folder = checkOut(label, resolve(clones), join(user.home, 'work'))
  useMirrorBases(folder)
  await runScript([], sh`chown -R ${user.uid}:${user.uid} ${join(user.home, 'work')}`)
  await type('git init -q; git add -A')
  await installGlobally(user)
  expect(await type('andamio init')).toContain('Wrote andamio.yaml')
})

step(
  'up builds the lab, and passes the test',
  async () => {
    expectInTest(greeting)
    expect(await type('andamio up')).not.toMatch(/no test|npx/)
    expect(await type('andamio up')).toContain('Nothing to do')
  },
  firstUp,
)

step('up fails for a response that the test does not expect', async () => {
  expectInTest('Goodbye')
  expect(await type('andamio up || echo "exit $?"')).toMatch(/Goodbye[\s\S]*exit 70$/)
  expectInTest(greeting)
})

step('forward serves it', async () => {
  const [address = ''] = /127\.0\.0\.1:3\d{4}/.exec(await type('andamio forward --background')) ?? []
  expect(await (await fetch(`http://${address}/`)).text()).toContain(greeting)
})

step('render writes a hand-in that the cluster accepts', async () => {
  await type('andamio render --out handin')
  expect(await type('andamio kubectl apply --dry-run=server -f handin')).toContain('service/greeting-service')
})

step('down leaves only the inventory and the hand-in', async () => {
  await type('andamio down --yes')
  await expect.poll(() => user.listProcesses()).toEqual([])
  const listChanges = 'git diff --name-only; git ls-files --others --directory'
  expect(await type(listChanges)).toBe('andamio.yaml\nhandin/')
})
