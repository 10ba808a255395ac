/**
 * Simulates the program `multipass` with real hosts: each instance boots with cloud-init and the user data of its
 * launch. Keeps its state in the folder STAND_IN_FOLDER, one file per instance. An unknown call exits with status 99.
 */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { FakeMultipass, type Guest } from '../../../providers/multipass/testing/fake-multipass.ts'
import { UnexpectedCall } from '../../../providers/testing/fake-cli.ts'

const folder = process.env.STAND_IN_FOLDER
if (!folder) throw new Error('STAND_IN_FOLDER is not set')
const stateFolder = join(folder, 'instances')
mkdirSync(stateFolder, { recursive: true })
const fileOf = (name: string) => join(stateFolder, `${name}.json`)
const names = () => readdirSync(stateFolder).map(file => file.replace(/\.json$/, ''))

const instances = Object.fromEntries(
  names().map((name): [string, Guest] => [name, JSON.parse(readFileSync(fileOf(name), 'utf8'))]),
)
const before = new Map(Object.entries(instances).map(([name, guest]) => [name, JSON.stringify(guest)]))

const multipass = new FakeMultipass(
  { version: '1.17.0', instances },
  {
    async boot(name, userData) {
      keepChanged() // so that concurrent calls see it starting
      const file = join(folder, `${name}.user-data`)
      writeFileSync(file, await withVendorData(userData), { mode: 0o600 })
      return (await (await realHosts()).bootHost({ name, folder, size: { image: 'cloud', userData: file } })).address
    },
    remove: async name => (await realHosts()).removeHost({ name, folder }),
  },
)

/** Loaded on demand, because most calls do not need it and it takes seconds. */
const realHosts = () => import('./real-host.ts')

/**
 * Merges user data with Multipass's vendor data (`src/daemon/base_cloud_init_config.h`, `daemon.cpp`): in cloud-init,
 * each key of the user data overrides the vendor's. The default user is that of Ubuntu's images.
 */
async function withVendorData(userData: string): Promise<string> {
  const { parse, stringify } = await import('yaml')
  const vendor = {
    growpart: { mode: 'auto', devices: ['/'], ignore_growroot_disabled: false },
    users: ['default'],
    manage_etc_hosts: true,
    system_info: { default_user: { name: 'ubuntu' } },
  }
  return `#cloud-config\n${stringify({ ...vendor, ...parse(userData) })}`
}

/** Saves only the instances that this call has changed, because calls run concurrently. */
function keepChanged(): void {
  for (const [name, guest] of Object.entries(instances)) {
    const text = JSON.stringify(guest)
    if (before.get(name) === text) continue
    before.set(name, text)
    writeFileSync(fileOf(name), text, { mode: 0o600 })
  }
  for (const name of before.keys()) if (!(name in instances)) rmSync(fileOf(name), { force: true })
}

const args = process.argv.slice(2)
appendFileSync(join(folder, 'calls'), `${args.join(' ')}\n`)
// Keeps the progress of the boot out of the program's output.
const say = process.stdout.write.bind(process.stdout)
process.stdout.write = process.stderr.write.bind(process.stderr) as typeof process.stdout.write
try {
  const answer = await multipass.answer(args, args.includes('-') ? readFileSync(0, 'utf8') : '')
  keepChanged()
  say(answer.stdout)
  process.stderr.write(answer.stderr)
  process.exitCode = answer.code
} catch (error) {
  process.stderr.write(`${(error as Error).stack}\n`)
  process.exitCode = error instanceof UnexpectedCall ? 99 : 98
}
