/** Keeps native hosts running for trials by hand, until it is interrupted: `node test/support/native-hosts.ts NAME...`. */
import { once } from 'node:events'
import { say } from './log.ts'
import { startNativeHosts } from './native-host.ts'

const volumes = ['/var/lib/docker', '/var/lib/containers']
const { hosts, sshConfig, remove } = await startNativeHosts(process.argv.slice(2), { volumes })
for (const { name, address } of hosts) say(`${address}: ssh -F ${sshConfig} ${name}`)
say(`Ctrl-C or \`kill ${process.pid}\` removes them.`)
await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')])
await remove()
