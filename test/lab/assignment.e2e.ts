/** "Your assignment", typed by an ordinary user, on a project with the habits of a course's programs. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { expectShown, readSection } from '../support/first-lab.ts'
import { installGlobally, withProgramsOnPath } from '../support/global-install.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'assignment')
const folder = join(user.home, 'Prácticas de SD', 'practica')

/** Throws unless the command succeeds. */
const type = (command: string): Promise<string> =>
  user.sh(sh`cd ${folder}; ${withProgramsOnPath} bash -c ${command} 2>&1`)

/** `failures` has the exit status of the commands that are meant to fail. */
async function paste(section: number, failures: Record<string, number> = {}): Promise<string> {
  let outputs = ''
  for (const example of readSection(section, 'guides/assignment.md')) {
    const output = await type(`${example.command}; [ $? = ${failures[example.command] ?? 0} ]`)
    say(`$ ${example.command}\n${output}`)
    expectShown(example, output)
    outputs += output
  }
  return outputs
}

const client = (args: string): Promise<string> => type(`node fileManager.mjs client 127.0.0.1 32002 ${args}`)

async function expectServed(): Promise<void> {
  expect(await client('download notes.txt')).toBe('My first file')
  const restarts = await type("andamio kubectl get pods -o 'jsonpath={..restartCount}'")
  expect(restarts).toMatch(/^0( 0)+$/)
}

step('init describes the project, and its plan has no finding', async () => {
  await user.sh(sh`cp -r test/support/assignment/practica ${folder}`)
  await installGlobally(user)
  await paste(2)
  expect(await type('andamio up --check --strict; [ $? = 2 ]')).not.toMatch(/WARNINGS|WILL NOT WORK/)
})

step('up builds the lab', () => paste(3), firstUp)

step('the client is served, also after the servers were deleted', () => paste(4))

step('no command disturbs the programs', async () => {
  expect(await type('andamio up')).toContain('Nothing to do')
  for (const command of ['status', 'verify', 'doctor']) await type(`andamio ${command}`)
  await expectServed()
})

step('status notices a broker that has lost its servers, and up makes them register again', async () => {
  await type('andamio kubectl delete pods -l app=broker && andamio kubectl rollout status deploy/broker-deployment')
  const status = async () => (await type('andamio status 2>&1; echo exit $?')).replace(/\s+/g, ' ')
  await expect.poll(status, { timeout: 60_000 }).toMatch(/has restarted since its servers registered.*exit 69/)
  await type('andamio up')
  await expectServed()
})

step('after an edit of the broker, and after a restart, the servers are registered with the new one', async () => {
  await type('sed -i s/256Mi/300Mi/ broker/deployment.yaml && andamio up --app practica')
  await expectServed()
  await type('andamio restart practica')
  await expectServed()
})

step('a saved edit reaches the programs under --watch', async () => {
  const log = join(user.home, 'watch.log')
  const read = () => readFileSync(log, 'utf8')
  const pid = await type(sh`andamio up --app practica --watch >${log} 2>&1 & echo $!`)
  try {
    await expect.poll(read, { timeout: 120_000 }).toMatch(/Watching/)
    await type(`sed -i "1i if (process.argv[2] !== 'client') console.error('edited')" fileManager.mjs`)
    await expect.poll(read, { timeout: 180_000 }).toMatch(/Deployed fileManager.mjs[\s\S]*server-deployment.* edited/)
  } finally {
    await type(sh`kill ${pid.trim()}; tail --pid ${pid.trim()} -f /dev/null`)
    say(read())
  }
  await expectServed()
})

step('kubectl applies the rendered files, and up takes its turn', async () => {
  await paste(6)
  expect(await type('andamio up')).toContain('Nothing to do')
  await expectServed()
})

step('status explains a failed node, and up brings it back', async () => {
  expect(await paste(7, { 'andamio status': 69 })).toMatch(/will move \d+ pods? from worker1/)
  expect(await client('download notes.txt')).toBe('My first file')
})

step('the solution gets all points', () => paste(8))

step('restart waits for the grace periods of the broker and its servers together', async () => {
  const addHook = 's/^ *resources:/          lifecycle: { preStop: { sleep: { seconds: 25 } } }\\n&/'
  await type(sh`sed -i ${addHook} broker/deployment.yaml server/deployment.yaml && andamio up --app practica`)
  const terminating = 'jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.labels.app}'
  const listTerminating = () => type(sh`andamio kubectl get pods -l 'app in (broker, server)' -o ${terminating}`)
  const restart = type('andamio restart practica')
  try {
    await expect.poll(listTerminating, { timeout: 60_000, interval: 1000 }).toBe('broker server server server')
  } finally {
    await restart
  }
  await expectServed()
})

step('up and status fail for a port on which nothing listens', async () => {
  await type("sed -i 's/port: 32001,/port: 32001, targetPort: 32000,/' server/service.yaml")
  for (const command of ['up', 'status'])
    expect((await type(`andamio ${command} 2>&1; [ $? = 70 ]`)).replace(/\s+/g, ' ')).toContain(
      'targetPort 32000, on which nothing listens in 3 of its 3 pods; the program listens on 32001',
    )
})

step('down leaves nothing', async () => {
  await paste(9)
  await expect.poll(() => user.listProcesses()).toEqual([])
})
