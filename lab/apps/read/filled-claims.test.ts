import { symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { claim, deployment, job, textOf, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import type { SystemView } from '../../../kube/systems/system.ts'
import { writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'
import { fillAnnotation, unsavedAnnotation } from './filled-claims.ts'

async function read(from: string, ...others: readonly AnyObject[]) {
  const annotated = withMetadata(claim('files'), { annotations: { [fillAnnotation]: from } })
  const root = writeProject({ 'k8s/all.yaml': textOf([claim('other'), annotated, ...others]), 'files/list.csv': '' })
  symlinkSync(dirname(root), join(root, 'link'))
  const apps = { shop: { folder: '.', manifests: ['k8s'] } }
  const groups = new Map([['workers', ['worker1', 'worker2']]])
  async function again() {
    const [app] = (await readApps({ apps, file: join(root, 'lab.yaml'), groups })) as [App]
    return { ...app, root, objects: app.system.use({}, {} as SystemView)?.documents?.map(({ object }) => object) }
  }
  return { ...(await again()), again }
}

test.each(['files', 'files/list.csv', 'missing'])(
  'a claim for %s is bound to a volume that is filled from it',
  async from => {
    const { system, objects, root, mistakes } = await read(from)
    const path = '/srv/volumes/shop.files'
    expect([mistakes, system.requires]).toEqual([[], ['volumes']])
    expect(system.filledFolders).toEqual([{ host: 'worker1', path, from: join(root, from), isSynced: true }])
    expect(objects).toMatchObject([
      { metadata: { name: 'other' }, spec: expect.not.objectContaining({ volumeName: expect.anything() }) },
      { kind: 'PersistentVolume', metadata: { name: 'shop.files' }, spec: { local: { path } } },
      { kind: 'PersistentVolumeClaim', spec: { volumeName: 'shop.files', storageClassName: 'filled' } },
    ])
  },
)

test.each(['..', '/etc', 'link'])('a manifest cannot have %s uploaded', async from => {
  const { system, mistakes } = await read(from)
  expect(mistakes).toMatchObject([{ code: 'app-invalid', message: expect.stringContaining('not within') }])
  expect(system.filledFolders).toEqual([])
})

const mounting = (image: string, mountPath: string) => ({
  pod: { volumes: [{ name: 'v', persistentVolumeClaim: { claimName: 'files' } }] },
  container: { image, volumeMounts: [{ name: 'v', mountPath }] },
})

test('an edit replaces the pods that mount the files, and is watched, but runs no Job again', async () => {
  const {
    objects = [],
    root,
    again,
  } = await read('files', ...[deployment, job].map(of => of('web', mounting('node', '/app'))))
  writeFileSync(join(root, 'files/list.csv'), 'Ana')
  const edited = await again()
  const changed = edited.objects?.filter((object, index) => JSON.stringify(object) !== JSON.stringify(objects[index]))
  expect(changed?.map(({ kind }) => kind)).toEqual(['Deployment'])
  expect(edited.listFiles()).toContain(join(root, 'files/list.csv'))
})

test.each([
  ['/var/lib/mysql', false],
  ['/etc/mysql/conf.d', true],
])("a database's claim at %s gets later edits: %s", async (path, isSynced) => {
  const { system } = await read('files', deployment('db', mounting('mysql', path)))
  expect(system.filledFolders).toMatchObject([{ isSynced }])
})

test('the plan names a mount of Compose that is in the image, until a volume takes its place', async () => {
  const annotations = { [unsavedAnnotation]: '/app,/srv' }
  const { notes } = await read('files', withMetadata(deployment('web', mounting('node', '/srv')), { annotations }))
  expect(notes.filter(note => note.includes('is lost'))).toEqual([expect.stringContaining('web writes to /app is')])
})
