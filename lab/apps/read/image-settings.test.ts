import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Service } from '../../../kube/api/objects.ts'
import { Catalog, type Declared } from '../../../kube/manifest/catalog.ts'
import { findAddress } from '../../../kube/manifest/judge/clients.ts'
import { manifest, pod, writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'

test.each([
  ['ENV DB_HOST=db', true],
  ['CMD ["/web", "db", "5432"]', true],
  ['ENV DB_USER=db', false],
])('an image with %s is a client of the Service db: %s', async (line, isClient) => {
  const service = manifest('Service', 'db', { spec: { selector: { app: 'db' }, ports: [{ port: 5432 }] } })
  const root = writeProject({ Dockerfile: `FROM scratch\n${line}\n`, 'a.yaml': service + pod('web') })
  const apps = { shop: { manifests: ['a.yaml'], images: { web: { context: '.' } } } }
  const [{ documents }] = (await readApps({ apps, file: join(root, 'lab.yaml'), groups: new Map() })) as [App]
  const catalog = new Catalog('lab', [{ name: 'shop', system: 'shop', documents }])
  const [db, web] = [catalog.ofKind('Service')[0], catalog.ofKind('Pod')[0]] as [Declared, Declared]
  expect(findAddress(db.object as unknown as Service, web, { catalog, workloads: [] }) === 'name').toBe(isClient)
})
