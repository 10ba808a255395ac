/** A protected host stays, a question makes its backup, and a lost storage host is restored. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { quote } from '../../engine/shell/quote.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { runTool } from '../../kube/images/tool.ts'
import { smallHosts } from '../support/lab.ts'
import { useLab } from '../support/lab-fixture.ts'
import { project } from '../support/run-playbook.ts'

const lab = useLab()

/** Runs `up` on a terminal of its own, and gives each question the next answer. */
async function upOnTerminal(...answers: string[]): Promise<{ exit: number; output: string }> {
  const command = `npx zx playbooks/up.mjs --inventory ${quote(lab.inventory)}`
  const child = spawn('script', ['-qefc', command, '/dev/null'], { cwd: project, env: { ...process.env, ...lab.env } })
  let output = ''
  let answered = 0
  child.stdout.on('data', chunk => {
    output += chunk
    if (output.split('(yes/no)').length - 1 > answered) child.stdin.write(`${answers[answered++] ?? 'no'}\r`)
  })
  const [exit] = await once(child, 'close')
  return { exit, output }
}

test('a renamed host names its volumes, and the backup that is offered has them', async () => {
  await lab.on('worker1', 'mkdir -p /srv/volumes/db; echo thesis >/srv/volumes/db/file')
  const { worker1, ...others } = smallHosts
  await lab.rewrite({ hosts: { ...others, renamed: worker1 } })
  const { exit, output } = await upOnTerminal('back up', 'no')
  expect(output).toMatch(/worker1: its disk, with .*\/srv\/volumes \(1 MB\)/)
  expect(output).toMatch(/volumes\/worker1\/srv\/volumes.*Newest backup: (just now|\d+ minute)/s)
  expect(exit).toBe(64)
  expect(await lab.on('worker1', 'cat /srv/volumes/db/file; rm -r /srv/volumes/db')).toContain('thesis')
})

test('a plain backup has the volumes of a host that was just renamed', async () => {
  await lab.on('worker1', 'mkdir -p /srv/volumes/db; echo thesis >/srv/volumes/db/file')
  const { worker1, ...others } = smallHosts
  await lab.rewrite({ hosts: { ...others, renamed: worker1 } })
  const file = join(lab.folder, `${Date.now()}.tar.age`)
  await lab.succeed('backup', '--out', file)
  const extract = 'age -d -i "$0" "$1" | tar -xO volumes/worker1/srv/volumes/db/file'
  const key = join(lab.env.XDG_CONFIG_HOME, 'andamio/backup.key')
  expect(await runTool('sh', ['-c', extract, key, file], { timeoutSeconds: 120 })).toContain('thesis')
  await lab.on('worker1', 'rm -r /srv/volumes/db')
})

test('down --limit names etcd, and protect refuses it', async () => {
  await lab.extend({ protect: true })
  const { end } = await lab.run('down', '--limit', 'cp', '--yes')
  await lab.rewrite()
  expect(end?.failure).toMatchObject({ code: 'lab-protected', cause: expect.stringContaining('cluster: etcd') })
})

test('up stops for a vanished storage host, and the backup that it names is restored over dead mounts', async () => {
  lab.discard()
  const file = join(lab.folder, `${Date.now()}.tar.age`)
  await lab.on('nfs', 'echo thesis >/mnt/nfs-share/thesis.txt')
  await lab.succeed('backup', '--out', file)
  expect(await lab.on('worker1', 'cat /proc/mounts')).toContain(' nfs4 ')
  await lab.killHost('nfs')
  rmSync(labLayout(lab.stateFolder).host('nfs').disk)
  const { end } = await lab.run('up', '--yes')
  expect(end?.failure).toMatchObject({ code: 'export-lost', next: expect.stringContaining(file) })
  await lab.succeed('restore', file, '--yes')
  expect(await lab.on('nfs', 'cat /mnt/nfs-share/thesis.txt')).toContain('thesis')
  await lab.succeed('up', '--check')
})

test('up founds no second cluster when the disk of the control plane is gone, and a restore keeps newer files', async () => {
  lab.discard()
  const file = join(lab.folder, `${Date.now()}.tar.age`)
  await lab.extend({ protect: true })
  await lab.succeed('up')
  await lab.succeed('backup', '--out', file)
  await lab.on('nfs', 'echo newer >/mnt/nfs-share/thesis.txt')
  await lab.killHost('cp')
  rmSync(labLayout(lab.stateFolder).host('cp').disk)
  const { end } = await lab.run('up', '--yes')
  expect(end?.failure).toMatchObject({ code: 'etcd-data-lost', next: expect.stringContaining('--no-volumes') })
  expect(existsSync(labLayout(lab.stateFolder).host('cp').disk), 'a new disk').toBe(false)
  await lab.extend({ protect: false })
  await lab.succeed('restore', file, '--no-volumes', '--yes')
  expect(await lab.on('nfs', 'cat /mnt/nfs-share/thesis.txt')).toContain('newer')
})

test('pods can use the export again after the storage host was given up', async () => {
  lab.discard()
  await lab.succeed('down', '--limit', 'nfs', '--yes')
  await lab.succeed('up')
  await lab.succeed('verify')
})
