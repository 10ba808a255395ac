/**
 * Backup and restore of a small lab: in place, and after `down` onto new hosts with other addresses.
 */

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { quote } from '../../engine/shell/quote.ts'
import { saveImages } from '../../kube/images/testing/saved.ts'
import { proveUninstall } from '../support/control-plane/uninstall.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const inventory = (hasMoved: boolean) => ({
  local: { subnet: hasMoved ? '10.55.78.0/24' : '10.55.77.0/24' },
  vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, 'etcd-snapshots': { keep: 2 } },
})
const lab = useNewLab({ name: 'backup' })
// `new-hosts` has moved a kept lab.
await lab.rewrite(inventory(existsSync(join(lab.folder, 'moved'))))
const [archive, key] = [join(lab.folder, 'lab.tar.age'), join(lab.folder, 'backup.key')]

const restore = (...args: string[]) => lab.start('restore', archive, '--key', key, ...args)

function succeeded(result: PlaybookResult): PlaybookResult {
  expect(result.exit, 'exit status').toBe(0)
  say(`took ${result.seconds.toFixed(0)} s`)
  return result
}

const withHostPath = {
  volumes: [{ name: 'data', hostPath: { path: '/data' } }],
  containers: [{ name: 'hola', volumeMounts: [{ name: 'data', mountPath: '/data' }] }],
}

/** Objects that no manifest of the lab has, so that only the backup can bring them back. */
const create = `create secret generic db --from-literal password=monday
create configmap settings --from-literal day=monday
label node worker1 rack=7
create deployment notes --image hola --replicas 0
patch deployment notes --patch ${quote(JSON.stringify({ spec: { template: { spec: withHostPath } } }))}`

/** With the uids of all objects that nothing replaces by itself. */
async function describe(): Promise<string> {
  const kinds = 'namespaces,nodes,configmaps,secrets,services,serviceaccounts,deployments,daemonsets,pvc,pods'
  const columns =
    'KIND:.kind,NAME:.metadata.name,UID:.metadata.uid,DAY:.data.day,PASSWORD:.data.password,RACK:.metadata.labels.rack'
  const objects = await lab.kubectl(`get ${kinds} -A --no-headers -o custom-columns=${columns}`)
  const lasting = objects.split('\n').filter(line => !/^Pod +(?! |probe)|bootstrap-token/.test(line))
  const files = [
    await lab.on('nfs', 'cd /mnt/nfs-share; grep -r . data'),
    await lab.on('worker1', 'grep -r . /srv/volumes /data'),
    await lab.on('worker1', 'ctr --namespace k8s.io images list --quiet | grep -x docker.io/library/hola:latest'),
  ]
  return [...lasting.map(line => line.replace(/ +/g, ' ')), ...files].join('\n')
}

async function expectBackup(): Promise<void> {
  const [saved, now] = [(await readFile(join(lab.folder, 'saved'), 'utf8')).split('\n'), (await describe()).split('\n')]
  const differences = [saved.filter(line => !now.includes(line)), now.filter(line => !saved.includes(line))]
  expect(differences, `missing and additional ones of ${saved.length} objects and files`).toEqual([[], []])
  expect(changedIds(succeeded(await lab.up())), 'changes of the next up').toEqual([])
  succeeded(await lab.run('verify', '--yes'))
}

step(
  'up',
  async () => {
    succeeded(await lab.up())
    for (const command of create.split('\n')) await lab.kubectl(command)
    await lab.on('nfs', 'mkdir /mnt/nfs-share/data; echo monday >/mnt/nfs-share/data/day')
    await lab.on('worker1', 'mkdir /srv/volumes /data; echo monday | tee /srv/volumes/day >/data/day')
    await writeFile(join(lab.folder, 'hola.tar'), saveImages(['hola:latest']))
    await lab.succeed('image', 'load', join(lab.folder, 'hola.tar'))
  },
  firstUp,
)

step('timer', async () => {
  await lab.on('cp', 'systemctl start etcd-snapshot')
  const listed = await lab.on('nfs', 'ls /var/backups/etcd-snapshots')
  expect(listed).toMatch(/^etcd-\d{8}T\d{6}Z\.db$/m)
})

step('backup', async () => {
  await Promise.all([archive, key].map(file => rm(file, { force: true })))
  execFileSync('age-keygen', ['-o', key], { stdio: 'ignore' })
  await writeFile(join(lab.folder, 'saved'), await describe())
  succeeded(await lab.run('backup', '--out', archive, '--key', key))
})

step('change', async () => {
  await lab.kubectl('delete secret db')
  await lab.kubectl('create configmap newer')
  await lab.on('nfs', 'echo tuesday >/mnt/nfs-share/data/day')
  await lab.on('worker1', 'echo tuesday | tee /srv/volumes/newer >/data/day')
  const { exit, events } = await restore('--check').done
  expect(exit, 'exit status of --check').toBe(2)
  const losses = events.flatMap(event => (event.type === 'notice' && event.loss ? [event.text] : [])).join('\n')
  expect(losses).toContain('ConfigMap default/newer')
  expect(losses).toContain('worker1: the present content of /srv/volumes, with 1 file that the backup lacks (newer)')
})

step('in-place', async () => {
  const { events } = succeeded(await restore('--yes').done)
  const closing = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : []))
  expect(closing).toContainEqual(expect.stringMatching(/^Restored the cluster's objects .* nfs:\/mnt\/nfs-share\.$/))
  await expectBackup()
})

step('snapshot', async () => {
  await lab.kubectl('create secret generic later --from-literal day=tuesday')
  await lab.on('cp', 'systemctl start etcd-snapshot')
  await lab.kubectl('delete secret later')
  const name = await lab.on('nfs', 'ls /var/backups/etcd-snapshots | tail -n 1')
  succeeded(await restore('--yes', '--snapshot', name.trim()).done)
  expect(await lab.kubectl('get secret later -o yaml')).toContain(btoa('tuesday'))
})

step('new-hosts', async () => {
  succeeded(await lab.run('down', '--yes'))
  await writeFile(join(lab.folder, 'moved'), '')
  await lab.rewrite(inventory(true))
  succeeded(await restore().done)
  await expectBackup()
})

step('uninstall', () => proveUninstall(lab, smallHosts, '/mnt/nfs-share/data/day'))
