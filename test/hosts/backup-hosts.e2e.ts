/**
 * Backup, restore and the snapshot timer on native hosts, with the mirror's etcd and kubeadm and an export of 1 GiB.
 * These hosts cannot run a kubelet: etcd is a unit, and a stand-in for `ctr` runs etcdutl. test/lab/backup.e2e.ts has a
 * cluster. `npm run e2e -- backup-hosts [MiB]`
 */

import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { images, versions } from '../../kube/versions.ts'
import { figure, say } from '../support/log.ts'
import { type NativeHost, startNativeHosts } from '../support/native-host.ts'
import { findPrograms } from '../support/real-control-plane.ts'
import { changedIds, type PlaybookResult, project, startPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const mebibytes = Number(process.argv[2] ?? 1024)
const programs = ['etcd', 'etcdctl', 'etcdutl', 'kubeadm'].map(await findPrograms())
const { hosts, sshConfig, folder, remove } = await startNativeHosts(['cp', 'nfs'])
const [cp, nfs] = hosts as readonly [NativeHost, NativeHost]
const at = (name: string): string => join(folder, name)
const env = { XDG_STATE_HOME: at('state'), XDG_CONFIG_HOME: at('config') }
const archive = at('own.tar.age')

const start = (playbook: string, ...args: string[]) => startPlaybook(playbook, ['-i', at('lab.yaml'), ...args], env)
const run = (playbook: string, ...args: string[]) => start(playbook, ...args).done
const etcdctl = (args: string) => cp.sh(`${etcdctlScript}\netcdctl ${args}`)
const revision = async () => Number(/"Revision" : (\d+)/.exec(await etcdctl('endpoint status -w fields'))?.[1])
const files = () => nfs.sh('cd /mnt/nfs-share; find . -type f -exec cksum {} + | sort')
const megabytes = ({ end }: PlaybookResult): number => Math.round((end?.memoryBytes ?? Number.NaN) / 1e6)

function refused(result: PlaybookResult, code: string): void {
  expect([result.end?.failure?.code, changedIds(result)], 'error and changes').toEqual([code, []])
}

async function writeInventory(differing: object = {}): Promise<void> {
  const lab = { cp: { groups: ['control-plane', 'cluster'] }, nfs: { groups: ['storage'] } }
  await writeFile(
    at('lab.yaml'),
    stringify({ lab: 'own', provider: 'static', static: { sshConfig }, hosts: lab, ...differing }),
  )
}

const playbook = (steps: string) => `import { playbook } from '${project}playbooks/lib/playbook.mjs'
const about = { summary: 'A part of restore or up.', rest: { name: 'snapshot', help: 'of the timer' } }
await playbook('part', about, (words, { rest: [snapshot] }) => { ${steps} })`

const ctr = `#!/bin/sh
case "$3 $4" in
  'images list') echo ${images.etcd} ;;
  'run --rm') shift 8; exec "$@" ;;
  'tasks list') if pidof -q etcd; then echo etcd; fi ;;
  'tasks delete') systemctl stop etcd ;;
  *) exit 64 ;;
esac`

const startEtcd = () =>
  cp.sh(sh`kubeadm init phase certs all --kubernetes-version ${versions.kubernetes.version} --apiserver-advertise-address ${cp.address}
mkdir -p /etc/kubernetes/manifests; cd /etc/kubernetes
echo ${`    image: ${images.apiServer}`} >manifests/kube-apiserver.yaml
systemd-run --unit etcd --service-type notify --same-dir etcd --name cp --data-dir /var/lib/etcd \
  --listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379 --client-cert-auth \
  --cert-file pki/etcd/server.crt --key-file pki/etcd/server.key --trusted-ca-file pki/etcd/ca.crt`)

async function prepare(): Promise<void> {
  await writeInventory()
  const restore = `const steps = words.restore({ file: '${archive}', snapshot }); return [steps.begin, steps.beforeControlPlane]`
  await writeFile(at('restore.mjs'), playbook(restore))
  await writeFile(
    at('timer.mjs'),
    playbook("return [words.play('Timer', { on: 'control-plane', roles: [words.roles.etcdSnapshots] })]"),
  )
  execFileSync('scp', ['-qF', sshConfig, ...programs, 'root@cp:/usr/local/bin'])
  await cp.sh(sh`echo ${ctr} >/usr/local/bin/ctr; chmod +x /usr/local/bin/ctr`)
  await startEtcd()
  await etcdctl('put ca -- "$(cat /etc/kubernetes/pki/ca.crt)"; etcdctl put day monday')
  await nfs.sh(`mkdir -p /mnt/nfs-share/small; cd /mnt/nfs-share
head -c 20M /dev/urandom >large; seq 2000 | split -l 1 -a 3 - small/`)
}

async function backups(): Promise<void> {
  step('a full disk is refused, and leaves no file', async () => {
    await mkdir(at('small'))
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'none', at('small')])
    try {
      refused(await run('backup', '--out', at('small/own.tar.age')), 'disk-full')
      expect(await readdir(at('small')), 'files').toEqual([])
    } finally {
      execFileSync('umount', [at('small')])
    }
  })

  step('a backup opens with age and tar', async () => {
    expect((await run('backup', '--out', archive)).exit, 'exit status').toBe(0)
    const open = sh`age -d -i ${at('config/andamio/backup.key')} ${archive} | tar -xO volumes/nfs/mnt/nfs-share/large | cksum`
    expect(execFileSync('sh', ['-c', open]).toString().trim(), 'checksum').toEqual(
      await nfs.sh('cksum </mnt/nfs-share/large'),
    )
  })
}

async function restores(): Promise<void> {
  const [saved, ca] = [await files(), await cp.sh('cat /etc/kubernetes/pki/ca.crt')]
  await etcdctl('put day tuesday')
  await nfs.sh('rm /mnt/nfs-share/small/aaa; echo new >/mnt/nfs-share/new')

  step('a restore says what is lost, asks, and refuses a host without room', async () => {
    const check = await run('restore', archive, '--check')
    assert(
      check.exit === 2 && check.stderr.includes('1 newer file in /mnt/nfs-share on nfs'),
      'the new file is counted',
    )
    await nfs.sh('mount -t tmpfs -o size=1m none /mnt/nfs-share')
    refused(await run(at('restore.mjs'), '--yes'), 'disk-full')
    await nfs.sh('umount /mnt/nfs-share')
    refused(await run(at('restore.mjs')), 'cannot-ask')
  })

  for (const id of ['snapshot', 'etcd', '/mnt/nfs-share'])
    step(`killed while it restores ${id}`, async () => {
      const running = start(at('restore.mjs'), '--yes')
      assert(
        (await running.until(event => event.type === 'resource.start' && event.id === id)) !== undefined,
        'it came so far',
      )
      await Promise.race([running.until(event => event.type === 'wait' || event.type === 'resource.end'), pause(300)])
      running.kill('SIGKILL')
      await running.done
      refused(await run('backup'), 'restore-unfinished')
    })

  step('the next run brings back keys, etcd and files', async () => {
    expect((await run(at('restore.mjs'), '--yes')).exit, 'exit status').toBe(0)
    await startEtcd()
    expect(await etcdctl('get day --print-value-only'), 'value').toBe('monday')
    expect([await files(), await cp.sh('cat /etc/kubernetes/pki/ca.crt')], 'files and CA').toEqual([saved, ca])
    assert((await etcdctl('member list')).includes(`cp, https://${cp.address}:2380`), 'the member has its address')
    await rm(at('state/andamio/own/unfinished-restore'))
  })
}

async function timer(): Promise<void> {
  const snapshots = async () => (await cp.sh('ls -A /var/backups/etcd-snapshots')).split('\n')

  step('the timer keeps the newest snapshots', async () => {
    // These hosts have no NFS, so the control plane is the storage host.
    const hosts = { cp: { groups: ['control-plane', 'cluster', 'storage'] } }
    await writeInventory({ hosts, vars: { 'etcd-snapshots': { keep: 2 } } })
    await cp.sh('mkdir /var/backups/etcd-snapshots; cd /var/backups/etcd-snapshots; touch etcd-2020.db etcd-2021.db')
    expect((await run(at('timer.mjs'))).exit, 'exit status').toBe(0)
    expect(changedIds(await run(at('timer.mjs'))), 'changes of a second run').toEqual([])
    await etcdctl('put day wednesday')
    await cp.sh('systemctl is-active etcd-snapshot.timer; systemctl start etcd-snapshot')
    expect(
      (await snapshots()).map(name => name.replace(/\d{8}T\d{6}Z/, 'now')),
      'snapshots',
    ).toEqual(['etcd-2021.db', 'etcd-now.db'])
  })

  step('its snapshot is restored with a higher revision, and a damaged one refused', async () => {
    const [damaged = '', newest = ''] = await snapshots()
    await etcdctl('put day thursday')
    const before = await revision()
    refused(await run(at('restore.mjs'), '--yes', damaged), 'backup-mismatch')
    expect((await run(at('restore.mjs'), '--yes', newest)).exit, 'exit status').toBe(0)
    await startEtcd()
    expect(await etcdctl('get day --print-value-only'), 'value').toBe('wednesday')
    assert((await revision()) > before, 'the revision has grown')
  })

  step('so is one on another host', async () => {
    const [, newest = ''] = await snapshots()
    await nfs.sh('mkdir /var/backups/etcd-snapshots')
    const copies = ['cp', 'nfs'].map(host => `root@${host}:/var/backups/etcd-snapshots/${newest}`)
    execFileSync('scp', ['-3qF', sshConfig, ...copies])
    await writeInventory()
    await etcdctl('put day friday')
    expect((await run(at('restore.mjs'), '--yes', newest)).exit, 'exit status').toBe(0)
    await startEtcd()
    expect(await etcdctl('get day --print-value-only'), 'value').toBe('wednesday')
  })

  step('keep: 0 removes the timer and keeps the snapshots', async () => {
    expect((await run(at('timer.mjs'))).exit, 'exit status').toBe(0)
    expect(await cp.sh('find /etc/systemd /usr/local/sbin -name "etcd-snapshot*"'), 'files').toBe('')
    expect((await snapshots()).length, 'snapshots').toBe(2)
  })
}

const large = () =>
  step(`an export of ${mebibytes} MiB is streamed`, async () => {
    await nfs.sh(`head -c ${mebibytes}M /dev/urandom >/mnt/nfs-share/large`)
    await Promise.all([archive, at('state')].map(path => rm(path, { recursive: true })))
    const saved = await files()
    const backup = await run('backup', '--out', archive)
    await nfs.sh('rm /mnt/nfs-share/large')
    const restore = await run(at('restore.mjs'), '--yes')
    expect([backup.exit, restore.exit, await files()], 'exit statuses and files').toEqual([0, 0, saved])
    say(`backup took ${backup.seconds.toFixed(0)} s, restore ${restore.seconds.toFixed(0)} s`)
    figure('peak memory of backup', megabytes(backup), { atMost: 150 }, 'MB')
    figure('peak memory of restore', megabytes(restore), { atMost: 150 }, 'MB')
  })

beforeAll(prepare)
for (const part of [backups, restores, timer, large]) await part()

afterAll(remove)
