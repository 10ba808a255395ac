/**
 * `andamio test` from the installed package, on local hosts: a new role passes, also with a reboot of a real kernel; a
 * role that never converges fails; no host is left. Needs root. `--verbose` prints every command with its output.
 */
import { afterAll } from 'vitest'
import { figure } from '../support/log.ts'
import { step } from '../support/step.ts'
import { createUserProject, roleSource } from '../support/user-project.ts'

const began = performance.now()
const { run, write, remove } = await createUserProject()
const test = 'andamio test --provider local'

step('a new role passes', async () => {
  await run('andamio new role hello')
  await run(`${test} hello --var greting=Hola`, 64, 'greeting')
  await run(`${test} hello --var greeting=Hola`, 0, 'hello passed: 2 changes')
  figure('from npm install to a tested role, scripted', (performance.now() - began) / 1000, { atMost: 600 }, 's')
})
step('a role that reboots once but always writes the time has that one problem', async () => {
  const body = `const setting = file({ path: '/etc/setting', content: '' })
return [setting, reboot({ freshAfter: [setting], timeoutSeconds: 180 }), file({ path: '/etc/now', content: Date() })]`
  await write('restless.mjs', roleSource('restless', body))
  await run(`${test} restless.mjs`, 70, 'has 1 problem', 'changed again in the second run: file /etc/now')
})
step('no lab is left', async () => {
  await run('! ls -d state/andamio/test-*')
})

afterAll(remove)
