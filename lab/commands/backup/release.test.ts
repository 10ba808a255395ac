// Each fixture was written by its release's `backup`, from the hosts of test/hosts/backup-hosts.e2e.ts, which restores it.
import { createHash, createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { entries } from 'tar'
import { expect, it } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { controlPlaneSection, readBackup, readSection } from '../../../kube/backup/archive.ts'
import { readKey } from '../../../kube/backup/key.ts'
import { encryptionKeyNames } from '../../../kube/backup/stored-snapshots.ts'
import { sharedFiles } from '../../../kube/control-plane/shared-files.ts'
import { fixtureOf, listBackups } from '../../testing/releases.ts'
import { archiveSectionOf } from './common.ts'

it.each(listBackups())(
  'a backup of the release $release opens whole',
  async ({ release, chapter, kubernetesVersion }) => {
    const fixture = (name: string): string => fixtureOf(release, name)
    // git does not keep the mode that a key must have.
    const folder = writeFolder()
    await writeFile(join(folder, 'key'), await readFile(fixture('backup-key.txt')), { mode: 0o600 })
    const backup = await readBackup(fixture('backup.tar.age'), await readKey(join(folder, 'key')))
    expect(backup).toMatchObject({ lab: 'own', kubernetesVersion })

    const files = new Map(backup.state)
    for (const name of [controlPlaneSection, ...backup.volumes.map(archiveSectionOf)])
      for await (const entry of entries(readSection(backup, name), { strict: true }))
        files.set(entry.path, Buffer.from(await entry.bytes()))
    const read = (path: string): Buffer => files.get(path) ?? expect.unreachable(`${path} is missing`)

    const snapshot = read('control-plane/snapshot.db')
    expect(createHash('sha256').update(snapshot.subarray(0, -32)).digest()).toEqual(snapshot.subarray(-32))
    for (const path of sharedFiles) expect(read(controlPlaneSection + path)).not.toHaveLength(0)
    for (const ca of ['pki/ca', 'control-plane/etc/kubernetes/pki/ca'])
      expect(new X509Certificate(read(`${ca}.crt`)).checkPrivateKey(createPrivateKey(read(`${ca}.key`)))).toBe(true)
    expect(encryptionKeyNames(backup.encryption?.reveal() ?? '')).toEqual(['key1 (secretbox)'])
    expect(read('volumes/cp/srv/volumes/db/rows').toString()).toBe('row\n')
    expect(read('volumes/nfs/mnt/nfs-share/thesis.txt').toString()).toBe(`chapter ${chapter}\n`)
  },
)
