/** `andamio test` from the installed package on its default provider: a real Docker, which runs in a local host. */
import { afterAll, expect } from 'vitest'
import { dockerMachine } from '../support/docker-machine.ts'
import { minutes, step } from '../support/step.ts'
import { createUserProject, roleSource } from '../support/user-project.ts'

const machine = await dockerMachine('role', { memory: '2G', cpus: 2, disk: '10G' })
const { run, write, remove } = await createUserProject()
afterAll(() => Promise.all([remove(), machine.remove()]))

step('a TypeScript role loads in a CommonJS project, and without a daemon nothing is begun', async () => {
  await write('package.json', '{}')
  await write('typed.ts', roleSource('typed', 'return [] as never[]'))
  const output = await run('DOCKER_HOST=unix://$PWD/no-daemon andamio test --provider docker typed.ts || :')
  expect(output).toContain('no-daemon')
  expect(output).not.toContain('==>')
})

step(
  'a new role passes in a container, and nothing is left',
  async () => {
    await machine.boot()
    await machine.start()
    await run('andamio new role hello')
    await run(
      `DOCKER_HOST=${machine.env.DOCKER_HOST} andamio test hello`,
      0,
      'docker: Creates the host',
      'hello passed: 2 changes',
    )
    expect(
      await machine.sh(
        'docker ps -aq; docker volume ls -q; docker network ls -qf type=custom; docker images -q andamio-host',
      ),
    ).toBe('')
    await run('! ls -d state/andamio/test-*')
  },
  minutes(40),
)
