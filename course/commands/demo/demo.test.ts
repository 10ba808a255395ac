import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import type { Check } from '../../../engine/play/steps/checks.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { runInProcess } from '../../../lab/testing/in-process.ts'
import { confirmDemo, runScenes } from './demo.ts'

const folder = useEmptyFolder()
const inventory = join(folder, 'lab.yaml')
beforeEach(async () => {
  const hosts = 'hosts:\n  cp: { groups: [control-plane], address: 192.0.2.1 }\n'
  await writeFile(inventory, `lab: shown\nprovider: static\nvars: { file-manager: { variant: advanced2 } }\n${hosts}`)
})

const table = `POD${' '.repeat(60)}ADDRESS        NODE`
const scenes: readonly Check[] = [
  {
    id: 'S1-A4',
    title: 'On different workers',
    async look(run) {
      for (const text of ['cp$ kubectl get pods', table]) run.emit({ type: 'notice', level: 'info', text, shown: true })
      return 'as shown'
    },
  },
  { id: 'S1-A7', title: 'The broker knows', look: () => Promise.reject(new Error('it does not')) },
  { id: 'S1-A10', title: 'A client connects', look: async () => 'as shown' },
]
const show = (...args: readonly string[]) =>
  runInProcess(
    'demo',
    ['--inventory', inventory, ...args],
    { XDG_STATE_HOME: join(folder, 'state'), HOME: folder },
    () => [{ title: 'Show', roles: [], groups: [], perform: run => runScenes(run, scenes, false) }],
  )

it('prints commands and tables under the title of each scene, and continues after a failed one', async () => {
  const { exit, stdout } = await show()
  const lines = stdout.split('\n').map(line => line.replace(/ \*+$/, ''))
  const first = lines.indexOf('PLAY [On different workers]')
  expect(lines.slice(first, first + 4)).toEqual([
    'PLAY [On different workers]',
    '  cp$ kubectl get pods',
    `  ${table}`,
    expect.stringMatching(/^ {2}passed +S1-A4 +On different workers +as shown$/),
  ])
  expect(stdout).toMatch(
    /PLAY \[The broker knows\].*\n {2}failed +S1-A7 [\s\S]*PLAY \[A client connects\].*\n {2}passed/,
  )
  expect(exit).toBe(70)
})

it('refuses --pause without a terminal before anything is done', async () => {
  const terminal = process.stdin.isTTY
  process.stdin.isTTY = false
  onTestFinished(() => {
    process.stdin.isTTY = terminal
  })
  const env = { XDG_STATE_HOME: join(folder, 'state'), HOME: folder }
  const { exit, stdout } = await runInProcess('demo', ['--inventory', inventory, '--yes', '--pause'], env)
  expect([exit, stdout]).toEqual([64, expect.stringContaining('--pause needs a terminal')])
})

it('asks before it takes the lock', () => {
  expect(confirmDemo({ pause: false }).asks).toBe(true)
})
