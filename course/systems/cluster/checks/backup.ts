import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../../engine/play/steps/checks.ts'
import { counted } from '../../../../engine/report/text.ts'
import type { HostShell } from '../../../../engine/resource/host-shell.ts'
import { raw, sh } from '../../../../engine/shell/sh.ts'
import { pickControlPlane } from '../../../../kube/api/cluster.ts'
import { type Backup, controlPlaneSection, readBackup, writeBackup } from '../../../../kube/backup/archive.ts'
import { createKey, readKey } from '../../../../kube/backup/key.ts'
import { stageEtcd } from '../../../../kube/backup/restore-etcd.ts'
import {
  identityScript,
  packControlPlane,
  parseIdentity,
  saveScript,
  scheduledSnapshotFolder,
  verifyChecksumScript,
} from '../../../../kube/backup/snapshot.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import { nodePaths } from '../../../../kube/kubeadm/config.ts'
import { etcdSnapshots } from '../../../../roles/etcd-snapshots/role.ts'
import { inSandbox } from '../../../../systems/sandbox.ts'
import { kinds } from '../../lessons/checks/lesson.ts'
import { etcdctl, etcdHosts, firstEtcdHost, keysIn } from './etcd.ts'

/** `output` ends with the output of `etcdutl snapshot status`; etcd had `revision` before the snapshot. */
export function checkSnapshot(output: string, revision: number): string {
  const [, hash, saved, keys, size] = /^([0-9a-f]+), (\d+), (\d+), ([\d.]+ \w+)/m.exec(output) ?? []
  expect(hash !== undefined, `the snapshot has no status: ${output.slice(-200)}`)
  const summary = `hash ${hash}, revision ${saved}, ${keys} keys, ${size}`
  expect(Number(saved) >= revision && Number(keys) > 0, `${summary}; etcd was at revision ${revision}`)
  return summary
}

/** Takes the snapshot with the same script as `backup` and the timer. */
export const snapshot: Check = {
  id: 'S4-09',
  title: 'A snapshot of etcd is intact and current',
  async look(run) {
    const [, revision] = /^"Revision" : (\d+)/m.exec(await etcdctl(run, 'get / --write-out fields')) ?? []
    const script = sh`${raw(saveScript)}
folder=$(mktemp -d -p /var/tmp)
trap 'rm -rf "$folder"' EXIT
trap 'exit 143' HUP INT TERM PIPE
save_snapshot "$folder/etcd.db"`
    const on = await run.hosts.writer(firstEtcdHost(run))
    const lines: string[] = []
    await on.run(script, { what: 'etcdctl snapshot save', timeoutSeconds: 600, onStderrLine: line => lines.push(line) })
    return checkSnapshot(lines.join('\n'), Number(revision))
  },
}

export function snapshotTimer(run: Run): Check {
  const { keep } = run.view(firstEtcdHost(run)).varsOf(etcdSnapshots)
  const [storage = ''] = run.lab.groups.get('storage') ?? []
  /** Lists only this cluster's snapshots: the timer also keeps those of an earlier cluster. */
  async function list(): Promise<readonly string[]> {
    const namespace = await (await clusterOf(run)).get({ apiVersion: 'v1', kind: 'Namespace', name: 'kube-system' })
    const script = sh`cd ${scheduledSnapshotFolder} && { LC_ALL=C grep -lsF -e ${namespace?.metadata.uid ?? ''} etcd-*.db || :; }`
    return (await outputOf(run, storage, script)).match(/^etcd-.*\.db$/gm) ?? []
  }
  return skipUnless(keep > 0, 'needs vars: { etcd-snapshots: { keep: 24 } }', {
    id: 'S4-09-timer',
    title: 'A timer keeps the newest snapshots on the storage host',
    async look() {
      const before = await list()
      // At the limit, a new snapshot would rotate out one of the user's.
      const isBelowLimit = before.length < keep
      for (const host of etcdHosts(run)) {
        const script = `${isBelowLimit ? 'systemctl start etcd-snapshot.service || :' : ''}
echo $(systemctl is-active etcd-snapshot.timer) $(systemctl show --value --property Result etcd-snapshot.service)`
        const state = await (await run.hosts.writer(host)).run(script, { what: 'etcd-snapshot', timeoutSeconds: 1800 })
        const advice = `See journalctl -u etcd-snapshot on ${host}, or run up.`
        expect(state.trim() === 'active success', `the timer of ${host} and its last result: ${state}`, advice)
      }
      const after = await list()
      const newest = `${scheduledSnapshotFolder}/${after.at(-1)}`
      const summary = `${storage} has ${counted(after.length, 'snapshot')} of at most ${keep}`
      expect(!isBelowLimit || after.length > before.length, `${summary}: the service has added none`)
      expect(after.length <= keep, summary)
      await outputOf(
        run,
        storage,
        sh`${raw(verifyChecksumScript)}
intact ${newest} || { echo ${newest} has a wrong checksum >&2; exit 1; }`,
      )
      return `${summary}; ${newest} is intact`
    },
  })
}

const stagingFolder = `${nodePaths().stateDir}/restore`

/**
 * Starts an etcd on the data in `folder`, and prints its keys below a prefix. It has its own network, ends with its
 * PID namespace, and has another process name, so that it is not mistaken for the host's etcd member.
 */
export const readRestoredScript = (folder: string, prefix: string): string => sh`
cp "$programs/etcd" ${folder}/rehearsal
unshare --net --pid --fork sh -ec 'ip link set lo up
"$1/rehearsal" --data-dir "$1/etcd" --log-level error &
"$2/etcdctl" --dial-timeout 100s --command-timeout 100s get --prefix --keys-only "$3"' sh ${folder} "$programs" ${prefix}`

/** Shares the staging folder of `andamio restore`, so it needs the lab's lock. The running cluster is not replaced. */
export const restore: Check = {
  id: 'S4-10',
  title: 'A restored backup has the objects of its time, and no later ones',
  look: run =>
    inSandbox(run, 'restore', async sandbox => {
      const host = firstEtcdHost(run)
      const on = await run.hosts.writer(host)
      const prefix = `/registry/configmaps/${sandbox.namespace}/object-`
      const namesIn = (keys: string) => keysIn(keys).map(key => key.slice(prefix.length).toUpperCase())
      const folder = await mkdtemp(join(tmpdir(), 'andamio-verify-'))
      try {
        await sandbox.create(kinds.configMap, 'object-a', {})
        const backup = await backUpEtcd(run, on, folder)
        await sandbox.writer.delete(sandbox.ref(kinds.configMap, 'object-a'))
        await sandbox.create(kinds.configMap, 'object-b', {})
        await stageEtcd(on, run.view(host).lab.addressOf(host).now(), backup)
        const script = `programs=/proc/$(pidof -s etcd)/root/usr/local/bin${readRestoredScript(stagingFolder, prefix)}`
        const restored = namesIn(await on.run(script, { what: 'etcd on the restored data', timeoutSeconds: 300 }))
        const running = namesIn(await etcdctl(run, `get --prefix --keys-only ${prefix}`))
        const summary = `A created, backup, A deleted, B created: the restored etcd has [${restored}], the running one [${running}]`
        expect(String(restored) === 'A' && String(running) === 'B', summary)
        return summary
      } finally {
        await rm(folder, { recursive: true })
        await on.run(sh`rm -rf ${stagingFolder}`, { what: 'remove the restored data' })
      }
    }),
}

/** A backup without volumes and state, with a key of its own. */
async function backUpEtcd(run: Run, member: HostShell, folder: string): Promise<Backup> {
  const [file, keyFile] = [join(folder, 'backup.tar.age'), join(folder, 'backup.key')]
  await createKey(keyFile)
  const [key, on] = [await readKey(keyFile), await run.hosts.writer(pickControlPlane(run))]
  const identity = parseIdentity(await outputOf(run, on.host, identityScript))
  await writeBackup(file, key, {
    lab: run.lab.name,
    time: new Date().toISOString(),
    ...identity,
    volumes: [],
    state: new Map(),
    sections: new Map([[controlPlaneSection, () => packControlPlane(on, member)]]),
  })
  return readBackup(file, key)
}
