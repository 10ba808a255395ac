import { expect } from '../../../../engine/play/steps/checks.ts'
import {
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  refOf,
  type StorageClass,
} from '../../../../kube/api/objects.ts'
import { nfsClient } from '../../../../roles/nfs-client/role.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { kinds, type Lesson, namespace, specOf } from './lesson.ts'

/** The checks name their static PVs after the namespace, because deleting the namespace does not delete them. */
const isStatic = ({ metadata }: PersistentVolume, sandbox: Sandbox): boolean =>
  metadata.name.startsWith(sandbox.namespace)

/** Volumes of the checks' claims, and their static PVs. */
export const volumesOf = async (sandbox: Sandbox): Promise<readonly PersistentVolume[]> =>
  (await sandbox.writer.list<PersistentVolume>(kinds.volume)).filter(
    volume => volume.spec.claimRef?.namespace === sandbox.namespace || isStatic(volume, sandbox),
  )

/** Deletes the checks' namespace, and waits until its volumes are gone, too. Returns the seconds it took. */
export async function deleteSandboxAndVolumes(sandbox: Sandbox): Promise<number> {
  const startedAt = performance.now()
  await sandbox.end()
  await sandbox.until('its volumes to be gone', async () => {
    const left = await volumesOf(sandbox)
    for (const volume of left) if (isStatic(volume, sandbox)) await sandbox.writer.delete(refOf(volume))
    return left.length === 0 ? true : `${left.length} volumes are left`
  })
  return (performance.now() - startedAt) / 1000
}

const claim = (sandbox: Sandbox, name: string, storageClassName: string, mode = 'ReadWriteOnce'): Promise<void> =>
  sandbox.create(kinds.claim, name, {
    spec: { accessModes: [mode], storageClassName, resources: { requests: { storage: '10Mi' } } },
  })

const claimOf = (sandbox: Sandbox, name: string) =>
  sandbox.writer.get<PersistentVolumeClaim>(sandbox.ref(kinds.claim, name))

async function untilBound(sandbox: Sandbox, name: string): Promise<string> {
  let volume = ''
  await sandbox.until(`a volume for ${name}`, async () => {
    const { spec, status } = (await claimOf(sandbox, name)) ?? {}
    volume = spec?.volumeName ?? ''
    return status?.phase === 'Bound' ? true : `the claim is ${status?.phase}`
  })
  return volume
}

/** Claims a shared volume and returns its name. Claims of the other classes would wait for a pod. */
export async function provisionVolume(sandbox: Sandbox, name: string): Promise<string> {
  await claim(sandbox, name, 'lento-compartido', 'ReadWriteMany')
  return untilBound(sandbox, name)
}

export const storage: readonly Lesson[] = [
  {
    id: 'S3-01',
    title: 'A PVC binds to a statically provisioned PV',
    async look({ writer }) {
      const [volume, claim] = await Promise.all([
        writer.get<PersistentVolume>({ ...kinds.volume, name: 'volumen1' }),
        writer.get<PersistentVolumeClaim>({ ...kinds.claim, name: 'pvc-datos-mariadb', namespace }),
      ])
      const [phase, capacity] = [claim?.status.phase, claim?.status.capacity?.storage]
      const summary = `volume ${volume?.status.phase} to ${volume?.spec.claimRef?.name}, claim ${phase} to ${claim?.spec.volumeName}`
      expect(volume?.spec.claimRef?.name === claim?.metadata.name && claim?.spec.volumeName === 'volumen1', summary)
      expect(phase === 'Bound' && capacity === '20Gi', `the claim is ${phase}, with ${capacity}`)
      return `${summary}, which asked for ${claim?.spec.resources?.requests?.storage} and has ${capacity}`
    },
  },
  {
    id: 'S3-02',
    title: 'An unbound PV stays Available, and an unbound PVC Pending',
    async look(sandbox) {
      const { claimRef: _, ...spec } = await specOf(sandbox, kinds.volume, 'volumen1')
      const volume = (name: string) =>
        sandbox.writer.create({ ...kinds.volume, metadata: { name }, spec: { ...spec, storageClassName: name } })
      const [first, second] = [`${sandbox.namespace}-1`, `${sandbox.namespace}-2`]
      await volume(first)
      await claim(sandbox, 'early', second)
      const phases = async () => [
        (await sandbox.writer.get<PersistentVolume>({ ...kinds.volume, name: first }))?.status.phase,
        (await claimOf(sandbox, 'early'))?.status.phase,
      ]
      await sandbox.until('an Available volume and a Pending claim', async () => {
        const summary = (await phases()).join(' and ')
        return summary === 'Available and Pending' ? true : summary
      })
      await Promise.all([claim(sandbox, 'late', first), volume(second)])
      await Promise.all([untilBound(sandbox, 'late'), untilBound(sandbox, 'early')])
      return 'volume Available, claim Pending; both Bound once a matching claim and volume were created'
    },
  },
  {
    id: 'S3-03',
    title: 'A PVC gets a dynamically provisioned volume',
    async look(sandbox) {
      const name = await provisionVolume(sandbox, 'alone')
      const volume = await sandbox.writer.get<PersistentVolume>({ ...kinds.volume, name })
      return `a claim got ${volume?.spec.nfs?.path} on ${volume?.spec.nfs?.server}`
    },
  },
  {
    id: 'S3-04',
    title: 'Each storage class names its provisioner',
    async look({ writer }) {
      const classes = await writer.list<StorageClass>({ apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass' })
      const summary = ['rapidito', 'lento', 'lento-compartido'].map(name => {
        const found = classes.find(({ metadata }) => metadata.name === name)
        expect(found !== undefined, `there is no class ${name}`)
        return `${name} by ${found.provisioner}`
      })
      return summary.join(', ')
    },
  },
  {
    id: 'S3-05',
    title: 'Every node has the storage clients, and writes to the same volume',
    async look({ run, writer }) {
      const nodes = run.lab.groups.get('cluster') ?? []
      const packages = await Promise.all(
        nodes.map(async node => {
          // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg-query's own placeholders.
          const format = "-Wf '${db:Status-Status} ${Package}\\n'"
          const result = await run
            .reach()
            .readOn(node, `dpkg-query ${format} nfs-common open-iscsi 2>/dev/null || true`)
          const lines = result.is === 'present' ? result.state.trim().split('\n') : []
          const installed = lines.flatMap(line => /^installed (.*)/.exec(line)?.[1] ?? [])
          const expected = ['nfs-common', ...(run.view(node).varsOf(nfsClient).iscsi ? ['open-iscsi'] : [])]
          expect(
            expected.every(name => installed.includes(name)),
            `${node} has ${installed.join(', ')}`,
          )
          return `${node} ${installed.join(' and ')}`
        }),
      )
      const [pod] = await writer.list<Pod>(kinds.pod, { namespace, labelSelector: 'app=every-node' })
      const files = await writer.getFromPod(namespace, pod?.metadata.name ?? '', 8080, '/files/')
      const missing = nodes.filter(node => !files.includes(`>${node}<`))
      expect(missing.length === 0, `the shared volume has no file from ${missing.join(', ')}`)
      return `${packages.join(', ')}; the shared volume has a file from each node`
    },
  },
]
