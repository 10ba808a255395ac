import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { needs } from '../../engine/testing/needs.ts'
import { containersIn } from '../../kube/systems/images.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { viewOf } from '../../roles/testing/role-fixture.ts'
import ingress from '../ingress/system.ts'
import volumes from '../volumes/system.ts'
import monitoring from './system.ts'

const config = fileURLToPath(new URL('./config', import.meta.url))
const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8')

it.runIf(needs('promtool'))('the rules fire as rules.test.yml says', () => {
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'rules.test.yml'], { cwd: config })
  expect([status, `${stdout}${stderr}`]).toEqual([0, expect.stringContaining('SUCCESS')])
})

it('kube-state-metrics offers every figure that the rules and the page use', () => {
  const manifest = read('../../manifests/monitoring/52-kube-state-metrics.yaml').replaceAll(/\\\n\s*/g, '')
  const [, list = ''] = /--metric-allowlist=([^"]+)"/.exec(manifest) ?? []
  const offered = new RegExp(`^(${list.replaceAll(',', '|')})$`)
  const texts = [read('./config/rules.yml'), read('../../images/monitoring/page/overview.js')]
  const used = new Set(texts.flatMap(text => text.match(/\bkube_\w+/g) ?? []))
  expect(used.size).toBeGreaterThan(10)
  expect([...used].filter(name => !offered.test(name))).toEqual([])
})

it('the exporter passes on every metric of etcd that the rules and the page use', () => {
  const source = read('../../images/monitoring/control-plane-exporter/main.go')
  const offered = new RegExp(`^${/\^(etcd_\S+) /.exec(source)?.[1]}$`)
  const texts = [read('./config/rules.yml'), read('../../images/monitoring/page/overview.js')]
  const used = new Set(texts.flatMap(text => text.match(/\betcd_\w+/g) ?? []))
  expect(used.size).toBeGreaterThan(4)
  expect([...used].filter(name => !offered.test(name))).toEqual([])
})

it('the exporter gets the metrics URL of a stacked etcd', () => {
  const facts = { [systemsFact]: [ingress, volumes, monitoring] }
  const others = { monitoring: { installed: true }, manifests: { folders: [] } }
  const [exporter] = manifestObjects(viewOf({ host: 'cluster', facts, others }))
    .filter(({ metadata }) => metadata.name === 'control-plane-exporter')
    .flatMap(object => containersIn(object))
  expect(exporter).toMatchObject({ args: expect.arrayContaining(['-etcd-metrics=http://127.0.0.1:2381/metrics']) })
})
