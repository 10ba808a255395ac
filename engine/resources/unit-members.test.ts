import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { watchStartScript } from './unit-members.ts'

/** A service that dies while the script waits. The answers have the form of systemd 252, and the log is smbd's. */
const dyingService = (type: string): string => `state=active
sleep() { state=failed; }
systemctl() { case $2 in (--property=Type) echo ${type} ;; (*) echo "ActiveState=$state" ;; esac; }
journalctl() { case $* in (*'--unit smbd.service') echo 'dumping core in /var/log/samba/cores/smbd' ;; esac; }`

const watch = (type: string) =>
  spawnSync('sh', ['-euc', `${dyingService(type)}\n${watchStartScript('smbd.service', [])}`], { encoding: 'utf8' })

test.each(['simple', 'exec', 'forking', 'notify', 'notify-reload', 'dbus'])(
  'a service of Type=%s that dies after its start fails, with its log',
  type => {
    expect(watch(type)).toMatchObject({ status: 1, stderr: expect.stringMatching(/^dumping core.*\nsmbd.service has/) })
  },
)

test('a oneshot service has ended by then, and is not waited for', () => {
  expect(watch('oneshot').status).toBe(0)
})
