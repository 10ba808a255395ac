import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, expect, onTestFinished, test } from 'vitest'
import { sh } from '../shell/sh.ts'
import { needs, suiteNeeds } from '../testing/needs.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import { connectSsh } from './ssh.ts'
import { sshEndpoint } from './testing/endpoint.ts'
import { makeKey } from './testing/keys.ts'
import { startSshd } from './testing/sshd.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'ssh-keygen', 'sudo', 'unshare')

const folder = useEmptyFolder()

/** Logs in to an sshd with its own /etc/passwd, in which root and its alias `admin` have this shell. */
async function logIn(user: string, shell: string) {
  const others = readFileSync('/etc/passwd', 'utf8').replace(/^(root|admin):.*\n/gm, '')
  const passwd = join(folder, 'passwd')
  writeFileSync(passwd, ['root', 'admin'].map(name => `${name}:*:0:0::${folder}:/usr/bin/${shell}\n`).join('') + others)
  const keys = { host: [makeKey(folder, 'host')], user: makeKey(folder, 'user') }
  const wrapper = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/passwd && exec "$@"', passwd]
  const sshd = await startSshd(folder, keys, [], wrapper)
  onTestFinished(() => sshd.close())
  const login = { user, port: sshd.port, identityFiles: [keys.user.file], knownHostsFile: join(folder, 'known_hosts') }
  const connection = await connectSsh('host', sshEndpoint(login), { acceptNewHostKeys: true })
  onTestFinished(() => connection.close())
  return connection
}

const text = `it's a \\ \\\\ \\' "b" !! !x $HOME \`c\` (d) {e,f} * ~ %self # ñ\t\r\n\n  second line\\\n`

describe.each(['bash', 'dash', 'fish', 'tcsh'])('with %s as the login shell', shell => {
  test.runIf(needs(shell)).each(['root', 'admin'])('the commands of %s arrive unchanged', async user => {
    const connection = await logIn(user, shell)
    const command = `${sh`printf %s ${text}`}\ncat; exit 3`
    for (const stdin of ['input', Readable.from(['input'])]) {
      const { code, stdout } = await connection.exec(command, { stdin, timeoutSeconds: 60 })
      expect([code, stdout.toString()]).toEqual([3, `${text}input`])
    }
  })
})
