import { existsSync } from 'node:fs'
import { appendFile, mkdir, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { sha256 } from '../../../engine/resources/content.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { type Contents, writeBackup } from '../../../kube/backup/archive.ts'
import { createKey, readKey } from '../../../kube/backup/key.ts'
import { writeLoaded } from '../../../kube/images/loaded.ts'
import { currentVersions } from '../../../kube/lab-versions.ts'
import { versions } from '../../../kube/versions.ts'
import { partsFile, thisRelease } from '../../../mirror/lab-parts.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { writeUniqueInventory } from '../../testing/own-inventory.ts'
import { recordBackup } from './history.ts'

const folder = useEmptyFolder()
let lab: { readonly lab: string; readonly file: string }
const at = (path: string): string => join(folder, path)

beforeEach(async () => {
  lab = await writeUniqueInventory()
  await createKey(at('config/andamio/backup.key'))
})

const exported = { host: 'nfs', path: '/mnt/nfs-share', diskBytes: 5e6 }

async function write(differing: Partial<Contents> = {}): Promise<void> {
  await writeBackup(at('backup'), await readKey(at('config/andamio/backup.key')), {
    lab: lab.lab,
    time: '2026-01-02T03:04:05.000Z',
    kubernetesVersion: versions.kubernetes.version,
    ca: '',
    storageAddress: '192.0.2.1',
    volumes: [exported],
    state: new Map([['registry.json', Buffer.from('{}')]]),
    sections: new Map(),
    ...differing,
  })
}

/** A lab of this release with one host. Returns its state folder. */
async function writeStoppedLab(host: string): Promise<string> {
  const state = at(`state/andamio/${lab.lab}`)
  await mkdir(join(state, 'hosts', host), { recursive: true })
  await writeFile(join(state, 'hosts', host, 'disk.img'), '')
  const software = { versions: currentVersions, createdWith: currentVersions, images: {}, officialImages: {} }
  await writeFile(partsFile(state), JSON.stringify({ ...software, release: thisRelease, source: 'mirror', parts: {} }))
  return state
}

const run = (playbook: string, ...args: string[]) =>
  runInProcess(playbook, ['--inventory', lab.file, ...args], {
    XDG_STATE_HOME: at('state'),
    XDG_CONFIG_HOME: at('config'),
    XDG_DATA_HOME: at('data'),
  })

/** With --check, so that a missing refusal builds no lab; both take the same first step. */
async function expectRefusal(words: string, ...args: string[]): Promise<void> {
  const { exit, stdout } = await run('restore', at('backup'), '--check', ...args)
  expect(stdout).toContain(words)
  expect(stdout).not.toContain('would change  ')
  expect(exit).toBe(64)
}

it('--check lists the hosts to create and the data to restore, and writes nothing', async () => {
  await write()
  const { exit, stdout } = await run('restore', at('backup'), '--check')
  expect(stdout).toMatch(/would change +cp +backup: restore etcd/)
  expect(stdout).toMatch(/would change +nfs +backup: restore \/mnt\/nfs-share/)
  expect(exit).toBe(2)
  expect(existsSync(at(`state/andamio/${lab.lab}`))).toBe(false)
})

it('a backup of an earlier minor fits a new lab without a pin', async () => {
  await write({ kubernetesVersion: '1.36.8' })
  const { exit, stdout } = await run('restore', at('backup'), '--check')
  expect(stdout).toMatch(/would change +cp +backup: restore etcd/)
  expect(exit).toBe(2)
})

it('refuses a missing and a truncated file', async () => {
  await expectRefusal('ENOENT')
  await write()
  await truncate(at('backup'), 1000)
  await expectRefusal('backup-damaged')
})

it('refuses a wrong key', async () => {
  await write()
  await createKey(at('other.key'))
  await expectRefusal('backup-key-wrong', '--key', at('other.key'))
})

it.each<[string, Partial<Contents>]>([
  ['of the lab shop', { lab: 'shop' }],
  ['set lab: shop', { lab: 'shop' }],
  ['from Kubernetes 1.20.1', { kubernetesVersion: '1.20.1' }],
  ['/etc/keys/own.yaml', { encryptionFile: '/etc/keys/own.yaml' }],
  ["Add worker9 to the inventory's workers", { volumes: [{ host: 'worker9', path: '/data', diskBytes: 1 }, exported] }],
  ['no /etc on nfs', { volumes: [{ host: 'nfs', path: '/etc', diskBytes: 1 }] }],
])('refuses a backup that does not fit: %s', async (words, differing) => {
  await write(differing)
  await expectRefusal(words)
})

it('restores the export to a renamed storage host', async () => {
  const nodes = [{ host: 'worker1', path: '/srv/volumes', diskBytes: 1 }]
  await write({ volumes: [...nodes, exported, { ...exported, host: 'renamed', diskBytes: 7e6 }] })
  const { exit, stdout } = await run('restore', at('backup'), '--check')
  expect(stdout).toMatch(/would change +worker1 +backup: restore \/srv\/volumes/)
  expect(stdout).toMatch(/would change +nfs +backup: restore \/mnt\/nfs-share/)
  expect(stdout.match(/files [57] MB/g)).toEqual(['files 7 MB'])
  expect(exit).toBe(2)
})

it('restores a hostPath folder that the inventory does not name, but refuses a system or home folder', async () => {
  const folders = ['/data', '/var/log', '/home/ubuntu', '/data/../etc'].map(path => ({
    host: 'worker1',
    path,
    diskBytes: 1,
  }))
  await write({ volumes: [...folders, exported] })
  await expectRefusal('no /var/log on worker1, /home/ubuntu on worker1, /data/../etc on worker1')
  await write({ volumes: [...folders.slice(0, 1), exported] })
  const { stdout } = await run('restore', at('backup'), '--check')
  expect(stdout.match(/(?<=worker1 +backup: restore )\/\S+/g)).toEqual(['/data'])
})

it('restores loaded images, and names one that it replaces', async () => {
  const image = {
    name: 'docker.io/library/hola:latest',
    digest: sha256('old'),
    bytes: 1,
    time: new Date().toISOString(),
  }
  await write({ loadedImages: [image] })
  const state = await writeStoppedLab('nfs')
  await writeLoaded(state, { images: [{ ...image, digest: sha256('new') }], obsolete: [] })
  const { stdout } = await run('restore', at('backup'), '--check')
  expect(stdout).toMatch(/would change +nfs +backup: restore loaded images/)
  expect(stdout).toContain('the present image hola:latest')
  expect((await run('restore', at('backup'), '--check', '--no-volumes')).stdout).not.toContain('the present image')
})

it('--no-volumes restores a backup with volumes of hosts that have left', async () => {
  await write({ volumes: [{ host: 'worker9', path: '/srv/volumes', diskBytes: 1 }] })
  expect((await run('restore', at('backup'), '--check', '--no-volumes')).exit).toBe(2)
})

it('--no-volumes names the volumes that will start empty', async () => {
  await write()
  expect((await run('restore', at('backup'), '--check', '--no-volumes')).stdout).toContain('start empty: nfs:/mnt')
})

it.each([
  ['', true],
  ['protect: false', false],
])('a lab that is stored as protected, with "%s" in its inventory, refuses: %s', async (line, isRefused) => {
  await write()
  await writeFile(join(await writeStoppedLab('worker1'), 'protected'), '')
  await appendFile(lab.file, `\n${line}\n`)
  const { stdout } = await run('restore', at('backup'), '--check')
  expect(stdout).toContain('all later changes')
  expect(stdout.includes('is protected')).toBe(isRefused)
})

it('repeats that a volume may be inconsistent, unless it is left out', async () => {
  await write({ inconsistent: [exported] })
  expect((await run('restore', at('backup'), '--check')).stdout).toContain('inconsistent in nfs:/mnt/nfs-share')
  expect((await run('restore', at('backup'), '--check', '--no-volumes')).stdout).not.toContain('inconsistent')
})

it('warns of the backup of an empty etcd', async () => {
  const time = '2026-02-03T04:05:06.000Z'
  await write({ time })
  await recordBackup(
    { stateFolder: at(`state/andamio/${lab.lab}`) },
    { file: at('moved'), time, hasVolumes: true, isEmpty: true },
  )
  expect((await run('restore', at('backup'), '--check')).stdout).toMatch(/lacks\s+the\s+cluster's\s+objects/)
})

it.each(['up', 'up --app file-manager', 'backup'])('%s refuses a lab whose restore has not finished', async line => {
  const [playbook = '', ...args] = line.split(' ')
  await mkdir(at(`state/andamio/${lab.lab}`), { recursive: true })
  await writeFile(at(`state/andamio/${lab.lab}/unfinished-restore`), 'andamio restore monday.tar.age')
  const { exit, stdout } = await run(playbook, '--check', ...args)
  expect(stdout).toContain('Complete it: andamio restore monday.tar.age')
  expect(exit).toBe(70)
})

it('backup refuses a lab without a cluster, and a file that exists', async () => {
  expect((await run('backup')).stdout).toContain('backup-impossible')
  await write()
  expect((await run('backup', '--out', at('backup'))).stdout).toContain('file-unwritable')
})
