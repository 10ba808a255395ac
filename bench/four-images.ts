/**
 * A student's project with four images, each an Express server: github.com/amolkhetan/Microservices-Task (Apache-2.0).
 * Only its base image is changed, to one of the mirror.
 */
import assert from 'node:assert'
import { appendFileSync, mkdirSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { cacheFolder } from '../engine/state/folders.ts'
import { checkOut, useMirrorBases } from '../test/support/apps/public-projects.ts'
import { TestLab } from '../test/support/lab.ts'

const builds = ['gateway', 'order', 'product', 'user'].map(name => `${name}-service`)
const source = {
  repository: 'amolkhetan/Microservices-Task',
  commit: 'd18f1609a3b666419d2c9db2bd132997828c8f8b',
  builds,
}

/** One host, as `init` would choose. Its cache has only the mirror. `clones` has the repository under its full name. */
export function createProjectLab(clones: string): TestLab {
  const lab = new TestLab({ name: 'bench', from: 'single', inventory: { vars: {} }, ownCache: true })
  mkdirSync(join(lab.cacheHome, 'andamio'), { recursive: true })
  symlinkSync(join(cacheFolder(), 'mirror'), join(lab.cacheHome, 'andamio/mirror'))
  const folder = checkOut(source, clones, lab.folder)
  useMirrorBases(folder)
  const images = builds.map(name => [`amolkhetan/micro-services_${name}`, join(folder, 'Microservices', name)])
  const entry = { manifests: join(folder, 'k8s'), images: Object.fromEntries(images) }
  appendFileSync(lab.inventory, `apps: ${JSON.stringify({ shop: entry })}\n`)
  return lab
}

export function editProject(lab: TestLab): void {
  const program = join(lab.folder, basename(source.repository), 'Microservices/user-service/app.js')
  appendFileSync(program, '\n// edited\n')
}

/** The gateway passes each request on to one of the other three. */
export async function expectProjectServed(lab: TestLab): Promise<void> {
  const gateway = '/api/v1/namespaces/default/services/gateway-service:3003/proxy'
  for (const path of ['users', 'products', 'orders'])
    assert(Array.isArray(JSON.parse(await lab.kubectl(`get --raw ${gateway}/api/${path}`))), `it lists the ${path}`)
}
