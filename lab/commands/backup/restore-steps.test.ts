// A restore up to its first change on a host. The storage host is this machine in a private root.
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import type { Connection } from '../../../engine/connection/connection.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { usePrivateRoot } from '../../../engine/resources/testing/private-root.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { writeBackup } from '../../../kube/backup/archive.ts'
import { createKey, readKey } from '../../../kube/backup/key.ts'
import { versions } from '../../../kube/versions.ts'
import { readTree } from '../../testing/machine.ts'
import { listAncestorBackups, recordBackup } from './history.ts'
import { restore } from './restore.ts'

const root = usePrivateRoot()
const [older, newer] = ['2026-01-02T03:04:05.000Z', '2026-02-03T04:05:06.000Z']
const thesis = '/mnt/nfs-share/thesis.txt'

beforeEach(() =>
  root()
    .sh(`mkdir -p /mnt/nfs-share; echo written >${thesis}`)
    .then(() => undefined),
)

/** The control plane stays stopped, so the snapshot cannot be unpacked. */
async function prepare(storage: Found) {
  const [folder, stateFolder] = [writeFolder(), writeFolder()]
  const [file, key] = [join(folder, 'backup'), join(folder, 'key')]
  await createKey(key)
  await writeBackup(file, await readKey(key), {
    lab: 'test',
    time: older,
    kubernetesVersion: versions.kubernetes.version,
    ca: '',
    volumes: [{ host: 'nfs', path: '/mnt/nfs-share', diskBytes: 1 }],
    state: new Map([['registry.json', Buffer.from('{}')]]),
    sections: new Map(),
  })
  const found: Record<string, Found> = { cp: { is: 'stopped' }, nfs: storage }
  const run = createRun({
    lab: labOf(['cp', 'nfs'], { 'control-plane': ['cp'], cluster: ['cp'], storage: ['nfs'] }),
    provider: strictProvider(found),
    connect: async (): Promise<Connection> => root().connection,
    stateFolder,
  })
  await recordBackup(run, { file: join(folder, 'newer'), time: newer, hasVolumes: true })
  await run.hosts.find()
  return { run, found, steps: restore({ file, key }) }
}

const declined = { failure: { code: 'not-confirmed' } }

test('a declined restore keeps the files and the state folder', async () => {
  const { run, steps } = await prepare(runningOnLocalhost)
  const before = readTree(run.stateFolder)
  const questions = typeAnswers('no')
  await expect(steps.begin.perform(run)).rejects.toMatchObject(declined)
  expect(questions).toEqual([expect.stringContaining('thesis.txt')])
  expect([await root().sh(`cat ${thesis}`), readTree(run.stateFolder)]).toEqual(['written', before])
})

test('it asks again for the files of a host that was stopped at the first question', async () => {
  const { run, found, steps } = await prepare({ is: 'stopped' })
  const questions = typeAnswers('test', 'no')
  await steps.begin.perform(run)
  found.nfs = runningOnLocalhost
  await run.hosts.find()
  await expect(steps.beforeControlPlane.perform(run)).rejects.toMatchObject(declined)
  expect(questions).toEqual([expect.stringContaining('cannot be read now'), expect.stringContaining('thesis.txt')])
  expect(await root().sh(`cat ${thesis}`)).toBe('written')
})

test('newer backups still count if the snapshot cannot be unpacked', async () => {
  const { run, steps } = await prepare(runningOnLocalhost)
  typeAnswers('test')
  await steps.begin.perform(run)
  await expect(steps.beforeControlPlane.perform(run)).rejects.toThrow('the run has stopped')
  expect([...run.results.failures.keys()]).toEqual(['cp'])
  expect(await listAncestorBackups(run)).toEqual([older, newer])
})
