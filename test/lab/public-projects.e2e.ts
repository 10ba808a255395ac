/**
 * An ordinary user deploys five public projects on one lab: `init` on a terminal, `up` with a test for each, and then
 * their clients through `forward`. Only their base images are changed, to those of the mirror. Needs root.
 * npm run e2e -- public-projects FOLDER      with the clones that programs/projects.e2e.ts takes
 */
import assert from 'node:assert'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { answerOnTerminal } from '../../lab/testing/init-terminal.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { answerAs, checkOut, publicProjects, useMirrorBases } from '../support/apps/public-projects.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { type PlaybookResult, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

suiteNeeds('root', 'script', 'git', 'helm', 'docker-compose', 'python3')

const [clones] = process.argv.slice(2)
const user = useOrdinaryUser([...wholeMirror, ...stepsForBase('docker.io/library/python:3.13-slim')], 'projects')
const work = join(user.home, 'work')
const inventory = join(work, 'andamio.yaml')
const andamio = [...user.within, 'sh', '-c', 'PATH=$HOME/bin:$PATH; exec node playbooks/lib/cli.mjs "$@"', 'sh']

const start = (command: string, ...args: readonly string[]) =>
  startCommand(command, [...andamio, command, '--json', '-i', inventory, ...args])

// A kept lab must not run on.
afterAll(() => process.env.KEEP_LAB && start('stop').done, 120_000)

/** By the owners of their repositories. `client` is the address that the project's client/client.py calls. */
const apps: Readonly<Record<string, { readonly service: string; readonly says: string; readonly client?: string }>> = {
  jion: { service: 'greeting-service', says: 'Hello K8s!' },
  AshutoshNirkhe: { service: 'hello', says: 'Hello World!' },
  rahulbansod519: { service: 'python-service', says: 'Version 2' },
  gaelgthomas: { service: 'server', says: 'Docker-Compose is magic!', client: 'localhost:1234' },
  skwich: { service: 'server', says: 'Hello, client!', client: 'server:8080' },
}

/** Returns the inventory that `init` writes for a project, and the project's folder. */
async function init(owner: string) {
  assert(clones, 'a folder with the clones is given')
  const label = publicProjects.find(({ repository }) => repository.startsWith(`${owner}/`)) ?? assert.fail(owner)
  const folder = checkOut(label, resolve(clones), join(work, owner))
  useMirrorBases(folder)
  await runScript([], sh`chown -R ${user.uid}:${user.uid} ${work}`)
  const out = join(work, `${owner}.yaml`)
  const command = [...andamio, 'init', folder, '--from', 'single', '--out', out]
  // The labels name a chart by its path within the project.
  const answer = (question: string) => answerAs(label)(question.replaceAll(`${owner}/${basename(folder)}/`, ''))
  const { exit, screen } = await answerOnTerminal(command, { cwd: work, env: process.env }, answer)
  say(screen)
  expect(exit).toBe(0)
  return parse(readFileSync(out, 'utf8'))
}

const rowOf = ({ events }: PlaybookResult, app: string): string =>
  events.flatMap(event => (event.type === 'notice' && event.entry?.key === `app ${app}` ? event.text : [])).join('\n')

/** The argument of `forward` that the plan names for each app. */
const forwards = new Map<string, string>()

step('init writes their entries, and the plan names a way into each', async () => {
  rmSync(work, { recursive: true, force: true })
  mkdirSync(work)
  await runScript([], sh`install -D -t ${join(user.home, 'bin')} "$(command -v helm)" "$(command -v docker-compose)"`)
  const entries: Record<string, object> = {}
  let lab = {}
  for (const [owner, { service, says, client }] of Object.entries(apps)) {
    const { apps: drafted, ...rest } = await init(owner)
    const [entry] = Object.values<object>(drafted)
    const run = `sed "s/${client}/$SERVER_SERVICE_HOST:$SERVER_SERVICE_PORT/" client/client.py | python3`
    const test = client
      ? { run, expect: { output: { contains: says } } }
      : { http: `service/${service}`, expect: { body: { contains: says } } }
    entries[owner.toLowerCase()] = { namespace: owner.toLowerCase(), ...entry, test: [test] }
    lab = rest
  }
  // The five apps request more CPUs than the host of one has.
  const hosts = { cp: { groups: ['control-plane', 'workers', 'storage', 'registry'], memory: '4G', cpus: 4 } }
  writeFileSync(inventory, stringify({ ...lab, lab: 'projects', hosts, apps: entries }))
  const plan = await start('up', '--check', '--strict').done
  expect([plan.exit, plan.stderr]).toEqual([2, expect.not.stringContaining('BLOCKED')])
  for (const owner of Object.keys(apps))
    forwards.set(owner, /\d+:\S+\/\S+:\d+/.exec(rowOf(plan, owner.toLowerCase()))?.[0] ?? assert.fail(owner))
})

step(
  'up ends well, because their tests pass',
  async () => {
    const { exit, stderr } = await start('up', '--yes').done
    expect(exit).toBe(0)
    expect(stderr).not.toMatch(/no test|not tried/)
  },
  firstUp,
)

step("each answers at the plan's address, and a client needs no change", async () => {
  for (const [owner, { says, client }] of Object.entries(apps)) {
    const argument = forwards.get(owner) ?? ''
    const forward = start('forward', argument)
    try {
      await forward.until(event => event.type === 'notice' && event.text.includes('Ctrl-C'))
      const answer = client?.startsWith('localhost')
        ? await user.sh(sh`python3 ${join(work, owner)}/*/client/client.py`)
        : await (await fetch(`http://127.0.0.1:${Number.parseInt(argument, 10)}/`)).text()
      expect.soft(answer, owner).toContain(says)
    } finally {
      forward.kill('SIGINT')
      await forward.done
    }
  }
})

step('down removes the lab', async () => expect((await start('down', '--yes').done).exit).toBe(0))
