import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { refuseMistakes } from '../../../kube/manifest/read/reading.ts'
import { deployment, job, secret, textOf, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import { readApps } from '../../../roles/apps/app.ts'
import { equal, holds } from '../proof.ts'
import type { Cluster, Lab } from './cluster.ts'
import { type Cases, liveField, podsOf } from './trial.ts'

const password = secret('db', { password: '{{ randAlphaNum 16 }}' })
const web = deployment('web', { container: { envFrom: [{ secretRef: { name: 'db' } }] } })
const hook = (name: string, event: string) => withMetadata(job(name), { annotations: { 'helm.sh/hook': event } })

const chart = {
  'Chart.yaml': 'apiVersion: v2\nname: shop\nversion: 1.0.0\n',
  'values.yaml': 'cache: false\n',
  'templates/web.yaml': textOf([web, password]),
  'templates/cache.yaml': `{{- if .Values.cache }}\n${textOf([deployment('cache')])}{{- end }}\n`,
  'templates/hooks.yaml': textOf([hook('after', 'post-install'), hook('before', 'pre-install'), hook('test', 'test')]),
}

/** Renders the chart again, as each run does. */
async function labWithChart({ controlPlane: { folder } }: Cluster, values: AppEntry['values'] = {}): Promise<Lab> {
  for (const [name, text] of Object.entries(chart)) {
    mkdirSync(dirname(join(folder, 'chart', name)), { recursive: true })
    writeFileSync(join(folder, 'chart', name), text)
  }
  const shop = { chart: './chart', values }
  const apps = await readApps({ apps: { shop }, file: join(folder, 'lab.yaml'), groups: new Map() })
  refuseMistakes(apps.flatMap(({ mistakes }) => mistakes))
  return { systems: apps.map(({ system }) => system) }
}

const objectsIn = (changes: readonly string[]) =>
  changes.flatMap(line => /^manifest \S+ \S+\/(\S+):/.exec(line)?.[1] ?? [])

export const charts: Cases = {
  async 'a chart under `apps` follows its values, and keeps its password'(cluster) {
    equal(objectsIn(await cluster.converge(await labWithChart(cluster))), ['before', 'db', 'web', 'after'], 'order')
    const readState = async () => [await liveField(cluster, password, 'data.password'), await podsOf(cluster, web)]
    const installed = await readState()
    holds(installed.every(Boolean), 'the password and the pod exist')
    equal(objectsIn(await cluster.converge(await labWithChart(cluster, { cache: true }))), ['cache'], 'new objects')
    equal(
      await cluster.converge(await labWithChart(cluster)),
      ['manifests-pruned demo: Deployment default/cache "applied" -> null'],
      'changes',
    )
    equal(await readState(), installed, 'password and pod')
  },
}
