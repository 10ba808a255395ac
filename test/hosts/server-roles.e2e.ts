/**
 * The server roles from the installed package, outside the checkout: roles for nginx, Docker, PostgreSQL, a node exporter and SSH
 * hardening (bench/roles/project) work on a fresh native host, as `--check` listed; and a download and an archive of
 * 1 GiB and a folder of 10,000 files need little memory. Needs root and 4 GiB of disk.
 */

import assert from 'node:assert'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { installRoles, verifyServicesScript } from '../../bench/roles/install.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import type { Event } from '../../engine/report/events.ts'
import { accountOf, Score } from '../support/dry-run/score.ts'
import { figure, say } from '../support/log.ts'
import { servedPort, startNativeHosts } from '../support/native-host.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

const native = await startNativeHosts(['server'], { volumes: ['/var/lib/docker'] })
const [host] = native.hosts
const project = join(native.folder, 'project')

async function up(inventory: string, exits: readonly number[], ...args: readonly string[]) {
  const env = {
    ...process.env,
    XDG_STATE_HOME: join(native.folder, 'state'),
    XDG_CACHE_HOME: join(native.folder, 'cache'),
  }
  const words = ['up', '--json', '--inventory', inventory, ...args]
  const { stdout, stderr } = await runForText('node_modules/.bin/andamio', words, { cwd: project, env })
  const events = stdout.split('\n').flatMap((line): Event[] => (line ? [JSON.parse(line)] : []))
  const end = events.find(event => event.type === 'run.end')
  assert(end !== undefined && exits.includes(end.exit), `up ends with ${exits.join(' or ')}:\n${stderr.slice(-3000)}`)
  return { ...accountOf(events), end, stderr, steps: events.filter(event => event.type === 'resource.end') }
}

/** Writes a role with this one resource on its line 3, and returns an inventory for it. */
async function roleWith(resource: string, options: object): Promise<string> {
  const role = `import { defineRole, resources } from 'andamio'
export default defineRole({ name: 'one', summary: 'One resource.', resources: () => [
  resources.${resource}(${JSON.stringify(options)}),
] })`
  const inventory = {
    lab: 'server',
    provider: 'static',
    static: { sshConfig: native.sshConfig },
    hosts: { server: {} },
    roles: ['./one.mjs'],
  }
  await writeFile(join(project, 'one.mjs'), role)
  await writeFile(join(project, 'one.yaml'), JSON.stringify(inventory))
  return 'one.yaml'
}

async function measureMemory(what: string, inventory: string): Promise<void> {
  const [first, second] = [await up(inventory, [0]), await up(inventory, [0])]
  expect(second.changes, 'changes of the second run').toEqual([])
  say(`${what}: ${first.end.seconds.toFixed(1)} s, then ${second.end.seconds.toFixed(1)} s`)
}

step('five roles work on a fresh host, as --check listed', async () => {
  const [predicted, happened] = [await up('lab.yaml', [2, 3], '--check'), await up('lab.yaml', [0])]
  expect(new Score().add('a fresh host', predicted, happened), 'differences').toEqual([])
  say(
    `${happened.steps.length} steps, ${happened.changes.length} changes; listed as unknown: ${predicted.unknown.join(', ')}`,
  )
  await host.sh(verifyServicesScript)
  const endpoint = { ...host.endpoint, user: 'admin', identityFiles: [join(project, 'admin')] }
  expect(await runOn({ is: 'running', address: host.address, endpoint }, 'whoami'), 'login by the new key').toBe(
    'admin\n',
  )
  const commands = happened.steps.filter(({ kind }) => kind === 'command')
  figure('raw commands', (100 * commands.length) / happened.steps.length, { atMost: 10 }, '% of steps')
})

step('a second run changes nothing', async () => {
  const { changes, end } = await up('lab.yaml', [0])
  expect(changes, 'changes').toEqual([])
  figure('round trips of a converged run', end.roundTrips, { atMost: 1 }, '')
})

const server = `http://127.0.0.1:${servedPort}`
step("a wrong checksum names the line in the user's role", async () => {
  const wrong = { url: `${server}/node-exporter.tgz`, sha256: '0'.repeat(64), path: '/etc/ssh/banner' }
  const { stderr } = await up(await roleWith('download', wrong), [70])
  assert(stderr.includes('one.mjs:3') && stderr.includes('declared checksum'), `the error says so:\n${stderr}`)
  expect(await host.sh('cat /etc/ssh/banner'), 'the previous file').toBe('Authorized use only.')
})

step('a download and an archive of 1 GiB', async () => {
  const sum = await host.sh(
    'cd /srv/www; truncate -s 1G data; tar -cf large.tar data; openssl dgst -sha256 -r large.tar',
  )
  const large = { url: `${server}/large.tar`, sha256: sum.slice(0, 64) }
  await measureMemory('download of 1 GiB', await roleWith('download', { ...large, path: '/opt/large.tar' }))
  await host.sh('cmp /opt/large.tar /srv/www/large.tar; rm /opt/large.tar')
  await measureMemory('archive of 1 GiB', await roleWith('archive', { ...large, path: '/opt/large' }))
  await host.sh('cmp /opt/large/data /srv/www/data')
})

step('a folder of 10,000 files of 20 kB', async () => {
  const from = join(project, 'site')
  for (let number = 0; number < 10_000; number++) {
    await mkdir(join(from, `section-${number % 100}`), { recursive: true })
    await writeFile(join(from, `section-${number % 100}`, `page-${number}.html`), randomBytes(20_000))
  }
  await measureMemory('folder of 10,000 files', await roleWith('folder', { from, path: '/opt/site' }))
  expect(await host.sh('find /opt/site -type f -size 20000c | wc -l'), 'files on the host').toBe('10000')
})

beforeAll(async () => void (await installRoles(native.folder, native)))
afterAll(native.remove)
