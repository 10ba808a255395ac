/**
 * Backup, restore and the snapshot timer on native hosts, with real etcd and kubeadm.
 * test/lab/backup.e2e.ts has a cluster.
 */

import { execFileSync } from 'node:child_process'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import { stringify } from 'yaml'
import { present } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { scheduledSnapshotFolder } from '../../kube/backup/snapshot.ts'
import { copyPaths, maxPauseSeconds } from '../../kube/backup/volume-copy.ts'
import { etcdctlScript, saveSnapshot } from '../../kube/control-plane/etcd.ts'
import { encryptionFlag } from '../../kube/kubeadm/config.ts'
import type { NodesWriter } from '../../kube/nodes/target.ts'
import { newestBackup } from '../../lab/commands/backup/history.ts'
import { readTimer } from '../../lab/commands/verify/production/state.ts'
import { fixtureOf, listBackups } from '../../lab/testing/releases.ts'
import { clusterUid, configOf, defineEtcdHost, lostClusterUid, ourKeyFile } from '../support/etcd-host.ts'
import { figure } from '../support/log.ts'
import { type NativeHost, startNativeHosts } from '../support/native-host.ts'
import { changedIds, commandLine, type PlaybookResult, project, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const { hosts, sshConfig, folder, remove } = await startNativeHosts(['cp', 'nfs'])
afterAll(remove)
const [cp, nfs] = hosts as readonly [NativeHost, NativeHost]
const at = (name: string): string => join(folder, name)
const env = { XDG_STATE_HOME: at('state'), XDG_CONFIG_HOME: at('config') }
const [archive, stateFolder] = [at('own.tar.age'), at('state/andamio/own')]

/** `restore` ends where kubeadm would start the cluster. */
const playbooks = {
  backup: 'backup',
  plan: 'restore',
  restore: at('restore.mjs'),
  timer: at('timer.mjs'),
}
const start = (name: keyof typeof playbooks, ...args: string[]) =>
  startCommand(name, [...commandLine(playbooks[name]), '--json', '-i', at('lab.yaml'), ...args], env)
const run = (...args: Parameters<typeof start>) => start(...args).done

async function succeed(...args: Parameters<typeof start>): Promise<PlaybookResult> {
  const result = await run(...args)
  expect(result.exit).toBe(0)
  return result
}

function expectRefusal(result: PlaybookResult, code: string, words = ''): void {
  expect([result.end?.failure?.code, changedIds(result)]).toEqual([code, []])
  expect(JSON.stringify(result.end?.failure)).toContain(words)
}

const { prepare, etcdctl, revision, rotateKey, startEtcd, writeManifest } = defineEtcdHost(cp, sshConfig)
const day = () => etcdctl('get day --print-value-only')
const files = () => nfs.sh('cd /mnt/nfs-share; find . -type f -exec cksum {} + | sort')
const list = async (path: string) => (await cp.sh(sh`ls -A ${path}`)).split('\n')
const automatic = async (prefix: string) => (await list('/var/backups/andamio')).filter(name => name.startsWith(prefix))

async function writeInventory(differing: object = {}): Promise<void> {
  const hosts = { cp: { groups: ['control-plane', 'cluster'] }, nfs: { groups: ['storage'] } }
  const lab = { lab: 'own', provider: 'static', static: { sshConfig }, hosts, ...differing }
  await writeFile(at('lab.yaml'), stringify(lab))
}

const playbook = (steps: string) => `import { playbook } from '${project}playbooks/lib/playbook.mjs'
const extraOptions = ['file', 'key', 'snapshot'].map(name => ({ flags: '--' + name + ' <name>', help: name }))
await playbook('part', { summary: 'A part of restore or up.', extraOptions }, async (words, { values }) => { ${steps} })`

const putFiller = 'head -c 150000 /dev/zero | base64 | etcdctl put filler'

async function restore(...args: string[]): Promise<PlaybookResult> {
  const result = await succeed('restore', '--yes', ...args)
  await startEtcd()
  await rm(join(stateFolder, 'unfinished-restore'))
  return result
}

/** Takes the snapshot that precedes a change of the control plane, and returns its name. */
async function snapshotBeforeChange(): Promise<string> {
  const nodes = {
    shell: async () => ({ run: (script: string) => cp.sh(script) }),
    once: (_: string, work: () => Promise<unknown>) => work(),
  }
  await saveSnapshot(nodes as unknown as NodesWriter, 'cp')
  return (await automatic('before-change')).at(-1) ?? ''
}

beforeAll(async () => {
  await writeInventory()
  const steps = `const { restore } = await import('${project}lab/commands/backup/restore.ts')
const steps = restore({ ...values, file: values.file ?? '${archive}' })`
  await writeFile(playbooks.restore, playbook(`${steps}; return [steps.begin, steps.beforeControlPlane]`))
  const timer = "return [words.play('Timer', { on: 'control-plane', roles: [words.roles.etcdSnapshots] })]"
  await writeFile(playbooks.timer, playbook(timer))
  await prepare()
  await nfs.sh(`mkdir -p /mnt/nfs-share/small; cd /mnt/nfs-share
head -c 20M /dev/urandom >large; seq 2000 | split -l 1 -a 3 - small/`)
})

describe('backup and restore', () => {
  const filesAndKeys = () => Promise.all([files(), cp.sh(sh`cat /etc/kubernetes/pki/ca.crt ${ourKeyFile}`)])
  let saved: readonly string[]

  step('a full disk is refused, and leaves no file', async () => {
    await mkdir(at('small'))
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'none', at('small')])
    try {
      expectRefusal(await run('backup', '--out', at('small/own.tar.age')), 'disk-full')
      expect(await readdir(at('small'))).toEqual([])
    } finally {
      execFileSync('umount', [at('small')])
    }
  })

  step("a backup of an etcd without kubeadm's objects warns, and is not recorded", async () => {
    expect((await succeed('backup', '--no-volumes', '--out', at('empty.tar.age'))).stderr).toContain('started empty')
    expect((await newestBackup({ stateFolder })).file).toBeUndefined()
    await etcdctl('put /registry/configmaps/kube-system/kubeadm-config founded')
  })

  step('a backup is taken while etcd is full, is recorded, and opens with age and tar', async () => {
    await cp.sh(`${etcdctlScript}\nwhile ${putFiller}; do :; done 2>&1`)
    expect(await etcdctl('alarm list')).toContain('NOSPACE')
    saved = await filesAndKeys()
    await succeed('backup', '--out', archive)
    expect(await newestBackup({ stateFolder })).toMatchObject({ file: archive })
    const open = sh`age -d -i ${at('config/andamio/backup.key')} ${archive} | tar -xO volumes/nfs/mnt/nfs-share/large | cksum`
    expect(execFileSync('sh', ['-c', open]).toString().trim()).toBe(await nfs.sh('cksum </mnt/nfs-share/large'))
  })

  step('a restore says what is lost, asks, and refuses a host without room', async () => {
    await etcdctl(
      `compaction --physical ${await revision()}; etcdctl defrag; etcdctl alarm disarm; etcdctl put day tuesday`,
    )
    await nfs.sh('cd /mnt/nfs-share; rm small/aaa; echo new >new; cp -p /etc/passwd thesis.txt')
    const { exit, events } = await run('plan', archive, '--check')
    expect(exit).toBe(2)
    expect(events.flatMap(event => (event.type === 'notice' && event.loss) || [])).toMatchObject([
      { host: 'cluster', what: 'all later changes to its objects' },
      {
        host: 'nfs',
        what: 'the present content of /mnt/nfs-share',
        detail: 'with 2 files that the backup lacks (new, thesis.txt)',
      },
    ])
    await nfs.sh('mount -t tmpfs -o size=1m none /mnt/nfs-share')
    expectRefusal(await run('restore', '--yes'), 'disk-full')
    await nfs.sh('umount /mnt/nfs-share')
    expectRefusal(await run('restore'), 'cannot-ask')
  })

  for (const id of ['snapshot', 'etcd', '/mnt/nfs-share'])
    step(`killed while it restores ${id}`, async () => {
      const running = start('restore', '--yes')
      expect(await running.until(event => event.type === 'resource.start' && event.id === id)).toBeDefined()
      await Promise.race([running.until(event => event.type === 'wait' || event.type === 'resource.end'), pause(300)])
      running.kill('SIGKILL')
      await running.done
      expectRefusal(await run('backup'), 'restore-unfinished')
    })

  step('the next run brings back keys, files and an etcd that accepts writes', async () => {
    await restore()
    expect(await day()).toBe('monday')
    expect(await filesAndKeys()).toEqual(saved)
    expect(await etcdctl('member list')).toContain(`cp, https://${cp.address}:2380`)
    expect(await cp.sh(`${etcdctlScript}\n${putFiller}`)).toBe('OK')
    await etcdctl('del filler')
    expect(JSON.stringify((await run('plan', archive, '--check')).events)).not.toContain('the present content')
  })

  step("the user's own key and folder come back, and the export follows a renamed host", async () => {
    const [keyFile, file] = ['/etc/keys/secrets.yaml', at('own-key.tar.age')]
    const vars = {
      'control-plane': { apiServerFlags: { [encryptionFlag]: keyFile } },
      'local-storage': { backup: ['/data'] },
    }
    await writeInventory({ vars })
    await writeManifest(keyFile)
    expect(JSON.stringify((await run('backup', '--out', file)).events)).toContain('Secrets, is missing')
    await rotateKey('mine', keyFile)
    await cp.sh('mkdir /data; echo row >/data/db')
    await succeed('backup', '--out', file)
    await Promise.all([cp.sh('rm -r /etc/keys /data'), nfs.sh('rm /mnt/nfs-share/large')])
    const hosts = { cp: { groups: ['control-plane', 'cluster'] }, store: { groups: ['storage'], address: nfs.address } }
    await writeInventory({ hosts, vars })
    await restore('--file', file)
    expect(await cp.sh(sh`stat -c %a ${keyFile}; cat /data/db ${keyFile}`)).toBe(`600\nrow\n${configOf('mine')}`)
    expect(await files()).toBe(saved[0])
    await rotateKey('key1')
  })
})

describe('snapshots', () => {
  let newest: string

  step('the timer keeps the newest snapshots, and those of a lost cluster', async () => {
    // These hosts have no NFS, so the control plane is the storage host.
    const hosts = { cp: { groups: ['control-plane', 'cluster', 'storage'] } }
    await writeInventory({ hosts, vars: { 'etcd-snapshots': { keep: 2 } } })
    const [lost, old, recent] = [2019, 2020, 2021].map(year => `etcd-${year}0101T000000Z.db`)
    await cp.sh(
      `mkdir ${scheduledSnapshotFolder}; cd ${scheduledSnapshotFolder}; echo ${lostClusterUid} >${lost}; echo ${clusterUid} | tee ${old} ${recent}`,
    )
    await succeed('timer')
    expect(changedIds(await succeed('timer'))).toEqual([])
    await etcdctl('put day wednesday')
    await cp.sh('systemctl is-active etcd-snapshot.timer; systemctl start etcd-snapshot')
    const snapshots = await list(scheduledSnapshotFolder)
    expect(snapshots).toEqual([lost, recent, expect.stringMatching(/^etcd-\d{8}T\d{6}Z\.db$/)])
    newest = snapshots[2] ?? ''
  })

  step('its snapshot is restored with a higher revision, and a damaged one refused', async () => {
    await etcdctl('put day thursday')
    const before = await revision()
    expectRefusal(
      await run('restore', '--yes', '--snapshot', 'etcd-20210101T000000Z.db'),
      'backup-mismatch',
      'checksum',
    )
    await restore('--snapshot', newest)
    expect(await day()).toBe('wednesday')
    expect(await revision()).toBeGreaterThan(before)
  })

  step('the production report sees when the timer ran', async () => {
    const timer = () => readTimer({ readOn: async (_, script) => present(await cp.sh(script)) }, 'cp')
    const began = Date.now()
    await cp.sh(`systemctl stop etcd; cd /etc/systemd/system
sed -i 's/^OnCalendar=.*/OnActiveSec=0\\nAccuracySec=1ms/' etcd-snapshot.timer
systemctl daemon-reload; systemctl restart etcd-snapshot.timer`)
    await expect.poll(async () => Number((await timer()).lastRun)).toBeGreaterThan(began - 1000)
    await startEtcd()
  })

  step('keep: 0 removes the timer and keeps the snapshots', async () => {
    await writeInventory()
    await succeed('timer')
    expect(await cp.sh('find /etc/systemd /usr/local/sbin -name "etcd-snapshot*"')).toBe('')
    expect(await list(scheduledSnapshotFolder)).toHaveLength(3)
  })

  step('a snapshot on another host is restored, with the key of its time', async () => {
    await nfs.sh(`mkdir ${scheduledSnapshotFolder}`)
    execFileSync('scp', [
      '-3qF',
      sshConfig,
      ...['cp', 'nfs'].map(host => `root@${host}:${scheduledSnapshotFolder}/${newest}`),
    ])
    await cp.sh(`rm -r ${scheduledSnapshotFolder}`)
    await etcdctl('put day friday')
    await rotateKey('key2')
    await restore('--snapshot', newest)
    expect([await day(), await cp.sh(`cat ${ourKeyFile}`)]).toEqual(['wednesday', configOf('key1')])
  })

  step('the data that this restore has moved aside comes back, with a key that the backup lacks', async () => {
    await restore('--snapshot', (await automatic('before-restore')).at(-1) ?? '')
    expect([await day(), await cp.sh(`cat ${ourKeyFile}`)]).toEqual(['friday', configOf('key2')])
  })

  step('a snapshot from before a change is restored, unless its key is gone', async () => {
    const [lost, ...ours] = [2019, 2020, 2021, 2022].map(year => `before-change-${year}0101T000000Z`)
    await cp.sh(`cd /var/backups/andamio; mkdir ${lost}; echo ${lostClusterUid} >${lost}/etcd.db
for name in ${ours.join(' ')}; do mkdir $name; echo ${clusterUid} >$name/etcd.db; done`)
    const name = await snapshotBeforeChange()
    expect(await automatic('before-change')).toEqual([lost, ...ours.slice(1), name])
    await etcdctl('put day saturday')
    await rotateKey('key3')
    await cp.sh(`mv /var/backups/andamio/${name}/encryption.yaml /root`)
    expectRefusal(await run('restore', '--yes', '--snapshot', name), 'backup-mismatch', 'key2 (secretbox)')
    await cp.sh(`mv /root/encryption.yaml /var/backups/andamio/${name}`)
    await restore('--snapshot', name)
    expect([await day(), await cp.sh(`cat ${ourKeyFile}`)]).toEqual(['friday', configOf('key2')])
  })

  step("a snapshot from after an upgrade needs its own version, not the backup's", async () => {
    await etcdctl(
      sh`put /registry/configmaps/kube-system/kubeadm-config ${'kind: ClusterConfiguration\nkubernetesVersion: v1.99.1\n'}`,
    )
    const result = await run('restore', '--yes', '--snapshot', await snapshotBeforeChange())
    expectRefusal(result, 'backup-mismatch', 'version: 1.99.1')
  })
})

for (const { release, chapter, kubernetesVersion } of listBackups())
  step(`a backup of the release ${release} is restored over another cluster`, async () => {
    const fixture = (name: string): string => fixtureOf(release, name)
    const replaced = chapter === 1 ? 'with 2,001 files that the backup lacks' : '1 changed file (thesis.txt)'
    await writeInventory({ vars: { kubernetes: { version: kubernetesVersion } } })
    await writeFile(at('release.key'), await readFile(fixture('backup-key.txt')), { mode: 0o600 })
    await etcdctl('put day sunday')
    await cp.sh('rm -f /srv/volumes/db/rows')
    const { events } = await restore('--file', fixture('backup.tar.age'), '--key', at('release.key'))
    await writeManifest(ourKeyFile, kubernetesVersion)
    expect(JSON.stringify(events)).toContain(replaced)
    expect(JSON.stringify(events), 'the loss of an empty folder').not.toContain('with 0 files')
    expect(await day()).toBe('monday')
    expect(await etcdctl('get ca --print-value-only')).toBe(await cp.sh('cat /etc/kubernetes/pki/ca.crt'))
    expect(await cp.sh(`cat /srv/volumes/db/rows ${ourKeyFile}`)).toBe(`row\n${configOf('key1')}`)
    expect(await nfs.sh('grep -r . /mnt/nfs-share')).toBe(`/mnt/nfs-share/thesis.txt:chapter ${chapter}`)
  })

describe('a backup under writes', () => {
  const dataOf = ({ events }: PlaybookResult) =>
    Object.assign({}, ...events.map(event => event.type === 'notice' && event.data))

  /** Writes each number to two files in turn, in a cgroup and with a mount as a pod has them. */
  const startWriter = () =>
    nfs.sh(sh`systemd-run --unit cri-containerd-writer --slice pod -p BindPaths=/mnt/nfs-share:/media sh -c ${'for n in $(seq 99999); do echo $$n >>/media/a; echo $$n >>/media/z; sleep 0.01; done'}
until [ -s /mnt/nfs-share/z ]; do sleep 0.1; done`)

  step('an empty folder is no loss', async () => {
    await etcdctl('put /registry/configmaps/kube-system/kubeadm-config founded')
    await succeed('backup', '--out', at('before.tar.age'))
    await nfs.sh('mount -t tmpfs none /mnt/nfs-share; mkdir /mnt/nfs-share/idle')
    const { events } = await run('plan', at('before.tar.age'), '--check')
    const losers = events.flatMap(event => (event.type === 'notice' && event.loss?.host) || [])
    expect(losers).toContain('cluster')
    expect(losers).not.toContain('nfs')
  })

  step('without room for a copy it fails, and a restore of its file says that it may be inconsistent', async () => {
    await nfs.sh('mount -t tmpfs -o size=1m none /var/tmp')
    await startWriter()
    const flaw = { inconsistent: ['nfs:/mnt/nfs-share'] }
    const result = await run('backup', '--out', at('live.tar.age'))
    expect([result.end?.failure?.code, dataOf(result)]).toMatchObject(['backup-incomplete', flaw])
    await rm(join(stateFolder, 'backups.json'))
    expect(dataOf(await run('plan', at('live.tar.age'), '--check'))).toMatchObject(flaw)
    await nfs.sh('umount /var/tmp /mnt/nfs-share; systemctl stop pod.slice')
  })

  step('with 100,000 idle files it is consistent, also in a container', async () => {
    await nfs.sh(sh`test -e ${copyPaths.container}`)
    await nfs.sh('mkdir /mnt/nfs-share/idle; cd /mnt/nfs-share/idle; seq 100000 | xargs touch')
    await startWriter()
    const { inconsistent, pauseSeconds } = dataOf(await succeed('backup', '--out', at('idle.tar.age')))
    await nfs.sh('systemctl stop pod.slice; rm -r /mnt/nfs-share/idle')
    figure('pause with 100,000 idle files', pauseSeconds, { atMost: maxPauseSeconds }, 's')
    const unpaired = sh`age -d -i ${at('config/andamio/backup.key')} ${at('idle.tar.age')} | tar -xO --wildcards '*/nfs-share/[az]' | sort | uniq -u | wc -l`
    expect(
      Number(execFileSync('bash', ['-o', 'pipefail', '-c', unpaired])),
      'numbers in one file only',
    ).toBeLessThanOrEqual(1)
    expect(inconsistent).toEqual([])
  })
})

step('an export of 1 GiB is restored whole', async () => {
  await nfs.sh('head -c 1024M /dev/urandom >/mnt/nfs-share/large')
  const saved = await files()
  await succeed('backup', '--out', at('large.tar.age'))
  await nfs.sh('rm /mnt/nfs-share/large')
  await restore('--file', at('large.tar.age'))
  expect(await files()).toBe(saved)
})
