import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { beforeAll, expect, it, vi } from 'vitest'
import { quote } from '../../engine/shell/quote.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { runInProcess } from '../testing/in-process.ts'

suiteNeeds('linux', 'ssh-keygen')

const project = fileURLToPath(new URL('../..', import.meta.url))
const keys = { 'Ctrl-C': '\x03', 'Ctrl-D': '\x04' }

const folder = useSharedFolder()
beforeAll(async () => {
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', 'secret', '-f', join(folder, 'key')])
  const groups = `groups:\n  cluster: { children: [control-plane] }\n`
  await writeFile(
    join(folder, 'down.yaml'),
    `lab: questioned\nprovider: local\nhosts:\n  one: { groups: [control-plane], memory: 1G, cpus: 1 }\n${groups}`,
  )
  await writeFile(
    join(folder, 'status.yaml'),
    `lab: questioned\nprovider: static\nstatic: { user: root, key: ./key, agent: false }
hosts:\n  one: { groups: [control-plane], address: 127.0.0.1, port: 9 }\n${groups}`,
  )
})

const inventoryOf = (playbook: string) => ['--inventory', join(folder, `${playbook}.yaml`)]
const env = () => ({ HOME: folder, XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') })

/** Runs a playbook start a terminal of its own, and types `type` after `question`. */
async function onTerminal(playbook: string, question: string, type: string) {
  const command = [process.execPath, 'playbooks/lib/cli.mjs', playbook, ...inventoryOf(playbook)]
  const { PATH, DOCKER_HOST, CONTAINER_HOST } = process.env
  const child = spawn('script', ['-qefc', command.map(quote).join(' '), '/dev/null'], {
    cwd: project,
    env: { PATH, DOCKER_HOST, CONTAINER_HOST, ANDAMIO_DOWNLOADS: 'off', ...env(), SHELL: '/bin/sh', TERM: 'dumb' },
    timeout: 60_000,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  let output = ''
  child.stdout.on('data', chunk => {
    const before = output
    output += chunk
    if (output.includes(question) && !before.includes(question)) child.stdin.write(type)
  })
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, output }
}

/** The same in this process, with a simulated terminal. */
async function inThisProcess(playbook: string, question: string, type: string) {
  const terminal = Object.assign(new PassThrough(), { isTTY: true })
  let output = ''
  const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(terminal as never)
  const stderr = vi.spyOn(process.stderr, 'write').mockImplementation(chunk => {
    const before = output
    output += chunk
    if (output.includes(question) && !before.includes(question)) setImmediate(() => terminal.write(type))
    return true
  })
  try {
    const ended = await runInProcess(playbook, inventoryOf(playbook), env())
    return { code: ended.exit, output: output + ended.stdout + ended.stderr }
  } finally {
    stdin.mockRestore()
    stderr.mockRestore()
  }
}

it.each([
  ['Ctrl-C', 'down', 'to go on: ', onTerminal],
  ['Ctrl-D', 'down', 'to go on: ', inThisProcess],
  ['Ctrl-C', 'status', 'Passphrase for ', inThisProcess],
  ['Ctrl-D', 'status', 'Passphrase for ', onTerminal],
] as const)('%s at a prompt of %s is an interrupt, and leaves no lock', async (key, playbook, question, start) => {
  const state = join(folder, 'state', 'andamio')
  const kept = join('questioned', 'hosts')
  await rm(state, { recursive: true, force: true })
  await mkdir(join(state, kept), { recursive: true }) // `down` does not ask if the lab does not exist
  const { code, output } = await start(playbook, question, keys[key])
  expect(output).toContain(question)
  expect(output).not.toMatch(/bug|FAILED/)
  expect(output).toContain('Interrupted')
  expect(code).toBe(130)
  // `down` adopts the folder before it asks.
  const record = playbook === 'down' ? ['questioned/identity.json'] : []
  expect((await readdir(state, { recursive: true })).sort()).toEqual(['questioned', kept, ...record])
})
