/**
 * Boots and removes the real host of a machine, for a program in another language:   up NAME ADDRESS NETMASK    prints
 * how to log in, as JSON   down NAME
 */
import { bootHost, removeHost } from './real-host.ts'

const folder = process.env.STAND_IN_FOLDER
const [command, name, address = '', netmask] = process.argv.slice(2)
if (!folder || !name) throw new Error("STAND_IN_FOLDER or the host's name is missing")
// Keeps the progress of the boot out of stdout.
const say = process.stdout.write.bind(process.stdout)
process.stdout.write = process.stderr.write.bind(process.stderr) as typeof process.stdout.write
if (command === 'up' && netmask === '255.255.255.0') {
  const subnet = address.replace(/\d+$/, '0/24')
  say(`${JSON.stringify(await bootHost({ name, folder, subnet, size: { address } }))}\n`)
} else if (command === 'down') await removeHost({ name, folder })
else throw new Error(`unknown arguments: ${process.argv.slice(2).join(' ')}`)
