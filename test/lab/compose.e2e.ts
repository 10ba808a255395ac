/** A Compose project with `depends_on`, a one-time job, a volume and an `env_file` runs after `init` and `up`, unedited. */
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'compose' })
// `init` names the lab after the folder.
const cwd = join(lab.folder, lab.name)
const token = 'not-for-git'

const programs = {
  store: `import fs from 'node:fs'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
createServer(async (request, response) => {
  if (request.method === 'PUT') fs.writeFileSync('/data/note', await text(request))
  response.end(fs.existsSync('/data/note') ? fs.readFileSync('/data/note') : 'empty')
}).listen(7000)`,
  seed: `await fetch(process.env.STORE, { method: 'PUT', body: 'seeded' })`,
  web: `import { createServer } from 'node:http'
createServer(async (_, response) => {
  response.end(\`\${await (await fetch(process.env.STORE)).text()} \${process.env.TOKEN}\`)
}).listen(8080)`,
}

const compose = `services:
  store:
    build: ./store
    volumes: [notes:/data]
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/7000"]
  seed:
    build: ./seed
    environment: { STORE: "http://store:7000" }
    depends_on:
      store: { condition: service_healthy }
  web:
    build: ./web
    ports: ["8080:8080"]
    env_file: web.env
    environment: { STORE: "http://store:7000" }
    depends_on:
      store: { condition: service_started }
      seed: { condition: service_completed_successfully }
volumes:
  notes:
`

async function andamio(...args: readonly string[]): Promise<string> {
  const cli = join(project, 'playbooks/lib/cli.mjs')
  const options = { cwd, env: { ...process.env, ...lab.env }, timeoutSeconds: firstUp / 1000 }
  const { exit, stdout, stderr } = await runForText(process.execPath, [cli, ...args], options)
  say(`$ andamio ${args.join(' ')}\n${stdout}${stderr}`)
  expect(exit, `exit status of ${args[0]}`).toBe(0)
  return stdout + stderr
}

afterAll(() => process.env.KEEP_LAB || andamio('down', '--yes'))

step('init converts it, and copies no value of the env file', async () => {
  writeFiles(cwd, { 'compose.yaml': compose, 'web.env': `TOKEN=${token}\n` })
  for (const [name, source] of Object.entries(programs))
    writeFiles(join(cwd, name), {
      Dockerfile: 'FROM node:26-slim\nCOPY main.mjs /\nCMD ["node", "/main.mjs"]\n',
      'main.mjs': source,
    })
  await andamio('init')
  expect((await runForText('grep', ['-rl', token, '.'], { cwd })).stdout).toBe('./web.env\n')
})

step(
  'after up, the address that it prints answers with what the job has stored',
  async () => {
    const [address = 'no address'] = /[\d.]+:3\d{4}(?= for default\/web )/.exec(await andamio('up', '--strict')) ?? []
    expect(await (await fetch(`http://${address}`)).text()).toBe(`seeded ${token}`)
  },
  firstUp,
)

step('status passes, and a second up would change nothing', async () => {
  await andamio('status')
  await andamio('up', '--check')
})
