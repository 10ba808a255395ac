import assert from 'node:assert'
import { expect } from 'vitest'
import { variants } from '../../../course/systems/file-manager/variants.ts'
import { probeResources } from '../../../engine/resource/probe-runner.ts'
import { type AnyResource, present } from '../../../engine/resource/resource.ts'
import { Secret } from '../../../engine/shell/secret.ts'
import { type AnyObject, type KubeObject, showRef } from '../../../kube/api/objects.ts'
import { ownerLabel } from '../../../kube/manifest/ownership.ts'
import { type Credentials, credentialsFact } from '../../../kube/systems/credentials.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import { resourcesOf } from '../../../roles/testing/role-fixture.ts'
import { step } from '../step.ts'
import { play, refusal, session } from './stage.ts'

const identity = (clientToken: string): Credentials => ({
  certificate: 'CERTIFICATE',
  key: new Secret('KEY'),
  ca: 'CA',
  clientToken: new Secret(clientToken),
  serverToken: new Secret('token of servers'),
})

/** The role's resources except for those that wait, because there are no controllers. */
const resources = (variant: string, clientToken = 'token of clients'): readonly AnyResource[] =>
  resourcesOf(manifests, {
    host: 'cluster',
    vars: { folders: [] },
    others: { 'file-manager': { variant } },
    facts: { [credentialsFact('file-manager')]: identity(clientToken) },
  }).filter(({ kind }) => kind !== 'manifest-ready')

const kinds = [
  ...[
    ['v1', 'Secret'],
    ['v1', 'Service'],
    ['v1', 'PersistentVolume'],
    ['v1', 'PersistentVolumeClaim'],
  ],
  ...[
    ['apps/v1', 'Deployment'],
    ['policy/v1', 'PodDisruptionBudget'],
  ],
] as const

async function ours(): Promise<readonly string[]> {
  const where = { labelSelector: `${ownerLabel}=demo.file-manager` }
  const found = await Promise.all(
    kinds.map(([apiVersion = '', kind = '']) => session.reader.list({ apiVersion, kind }, where)),
  )
  return found
    .flat()
    .map(({ kind, metadata }) => showRef({ kind, name: metadata.name }))
    .sort()
}

const programs = ['Deployment broker-deployment', 'Deployment server-deployment', 'PodDisruptionBudget server']
const entries = [
  'Secret file-manager-broker',
  'Secret file-manager-server',
  'Service broker-service',
  'Service server-service',
]
const volume = (name: string) => [`PersistentVolume ${name}-pv`, `PersistentVolumeClaim ${name}-pvc`]

/** The file manager's manifests, in all variants. */
export function fileManager(): void {
  step(
    'each variant of the file manager is accepted, can replace another one, and leaves only data behind',
    async () => {
      const data = new Set<string>()
      for (const variant of ['advanced2', 'basic', 'advanced1', 'advanced2']) {
        const [own = ''] = variants[variant]?.claim?.split('-') ?? []
        await play(resources(variant))
        expect(await play(resources(variant)), `changes of the second ${variant}`).toEqual([])
        for (const name of own ? volume(own) : []) data.add(name)
        expect(await ours(), `objects of ${variant}`).toEqual([...programs, ...entries, ...data].sort())
      }
    },
  )

  step(
    'Pod Security `restricted` accepts the pods of every variant, and would refuse them with one more right',
    async () => {
      const metadata = { name: 'restricted', labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } }
      await session.writer.create({ apiVersion: 'v1', kind: 'Namespace', metadata })
      for (const variant of Object.keys(variants)) {
        await play(resources(variant))
        for (const name of ['broker-deployment', 'server-deployment']) {
          const pod = await podOf(name)
          await session.reader.dryRun(pod)
          const refused = await refusal(
            session.reader.dryRun({ ...pod, spec: { ...(pod.spec as object), hostNetwork: true } }),
          )
          assert(
            `${refused.failure.cause} ${refused.message}`.includes('restricted'),
            `${name} of ${variant} is refused`,
          )
        }
      }
    },
  )

  step('a changed token is shown as a hash, and written to the cluster', async () => {
    await play(resources('advanced2'))
    const changed = resources('advanced2', 'another token of clients')
    const answers = await probeResources(changed, { session: async () => present(session) })
    const nothing = { change: () => false }
    const shown = changed.map(one => {
      const current = answers.get(one)
      return current && current.is !== 'unknown' ? [one.diff(current, nothing), one.texts?.(current)] : []
    })
    const text = JSON.stringify(shown)
    assert(text.includes('data.client-token'), 'the change is reported')
    for (const secret of ['another token of clients', 'token of servers', 'KEY'])
      assert(!text.includes(secret) && !text.includes(btoa(secret)), `${secret} is not in the output`)
    expect((await play(changed)).length, 'changed objects').toBe(2)
    const { data } = (await session.reader.get({
      apiVersion: 'v1',
      kind: 'Secret',
      name: 'file-manager-server',
    })) as KubeObject & {
      readonly data: Readonly<Record<string, string>>
    }
    expect(atob(data['client-token'] ?? ''), 'the token').toBe('another token of clients')
  })

  step('a lab without the system keeps only its data', async () => {
    await play(resources('none'))
    expect(await ours(), 'objects').toEqual([...volume('local'), ...volume('nfs')].sort())
    expect(await play(resources('none')), 'changes of the second run').toEqual([])
  })
}

/** Returns a pod as the Deployment would create it, in the namespace with `restricted`. */
async function podOf(name: string): Promise<AnyObject> {
  const deployment = await session.reader.get({ apiVersion: 'apps/v1', kind: 'Deployment', name })
  const { template } = (deployment?.spec ?? {}) as unknown as { template: { spec: AnyObject['spec'] } }
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'restricted' },
    spec: template.spec,
  } as AnyObject
}
