/**
 * `grade --kubeconfig` against a real API server with its controllers: every way to read objects, every kind of
 * credentials, and the file manager's rubric for each variant and for planted mistakes. Kubelets are simulated.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { Sink } from '../../engine/report/samples/sink.ts'
import type { Result } from '../../lab/commands/grade/result.ts'
import { gradeProgram } from '../../scripts/grade-program.ts'
import { fileManagerMistakes } from '../support/file-manager-lab/mistakes.ts'
import { figure } from '../support/log.ts'
import { Cluster } from '../support/manifests/cluster.ts'
import { step } from '../support/step.ts'

const cluster = await Cluster.start()
afterAll(() => cluster.stop())
const { folder, kubeconfig, program } = cluster.controlPlane
const patience = { timeout: 60_000, interval: 500 }

const kubectl = (words: string, input?: string): string =>
  execFileSync(program('kubectl'), ['--kubeconfig', kubeconfig, '--cache-dir', folder, ...words.split(' ')], {
    encoding: 'utf8',
    input,
  })

function write(name: string, content: string): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

async function grade(rubric: string, config = kubeconfig): Promise<Result> {
  const [out, output] = [join(folder, 'result.json'), new Sink()]
  const args = [rubric, '--kubeconfig', config, '--out', out]
  rmSync(out, { force: true })
  const exit = await gradeProgram(args, { argv: args, env: {}, stdout: output, stderr: output })
  expect([0, 3, 70], output.text).toContain(exit)
  expect(output.text + readFileSync(out, 'utf8')).not.toMatch(/hunter|aHVud/)
  return JSON.parse(readFileSync(out, 'utf8'))
}

async function idsThat(outcome: string, rubric: string, config?: string): Promise<readonly string[]> {
  const { checks } = await grade(rubric, config)
  return checks.filter(mark => mark.outcome === outcome).map(({ id }) => id)
}

const shop = write(
  'shop.yaml',
  `name: shop
namespace: shop
checks:
- { id: name, points: 1, get: deploy/web, expect: { spec.template.spec.containers.resources.limits.cpu: 0.5 } }
- { id: count, points: 1, get: cm, selector: tier=web, count: 2 }
- { id: where, points: 1, get: configmaps, where: { data.app.conf: { contains: debug } } }
- { id: distinct, points: 1, get: ConfigMap, selector: tier, distinct: { data.zone: 2 } }
- { id: secret, points: 1, get: secret/db, expect: { data.password: hunter2 } }
- { id: global, points: 1, get: ns/shop, expect: { metadata.labels.example.org/team: blue } }
- { id: custom, points: 1, get: widgets.example.org/one, expect: { spec.size: { atLeast: 2 } } }
`,
)
const all = ['name', 'count', 'where', 'distinct', 'secret', 'global', 'custom']

const definition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.example.org }
spec:
  group: example.org
  scope: Namespaced
  names: { kind: Widget, plural: widgets }
  versions:
  - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }`

const solution = `{ apiVersion: v1, kind: Namespace, metadata: { name: shop, labels: { example.org/team: blue } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 0
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec: { containers: [{ name: web, image: web, resources: { limits: { cpu: 500m } } }] }
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: a, labels: { tier: web } }, data: { zone: east, app.conf: debug=1 } }
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: b, labels: { tier: web } }, data: { zone: west } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: db }, stringData: { password: hunter2 } }
---
{ apiVersion: example.org/v1, kind: Widget, metadata: { name: one }, spec: { size: 2 } }`

const apply = (text: string) => kubectl('apply -n shop -f -', `---\n${text}`)

step('every check fails on an empty cluster, and passes on the solution', async () => {
  expect(await idsThat('failed', shop)).toEqual(all)
  apply(definition)
  kubectl('wait --for condition=Established crd/widgets.example.org')
  apply(solution)
  await expect.poll(() => idsThat('passed', shop), patience).toEqual(all)
})

step('each check fails for one wrong field, and no other does', async () => {
  const mistakes = {
    name: ['500m', '600m'],
    count: ['tier: web', 'tier: db'],
    where: ['debug=1', 'quiet=1'],
    distinct: ['west', 'east'],
    secret: ['hunter2', 'hunter3'],
    global: ['blue', 'red'],
    custom: ['size: 2', 'size: 1'],
  } as const
  for (const [id, [right, wrong]] of Object.entries(mistakes)) {
    apply(solution.replace(right, wrong))
    expect(await idsThat('failed', shop)).toEqual([id])
  }
  apply(solution)
})

step('certificate files and tokens work; what a token may not read is not graded', async () => {
  const config = parse(readFileSync(kubeconfig, 'utf8'))
  const withUser = (user: object) =>
    write('other.conf', stringify({ ...config, users: [{ ...config.users[0], user }] }))
  for (const key of ['client-certificate', 'client-key']) write(key, atob(config.users[0].user[`${key}-data`]))
  const files = { 'client-certificate': 'client-certificate', 'client-key': join(folder, 'client-key') }
  expect(await idsThat('passed', shop, withUser(files))).toEqual(all)

  kubectl('create rolebinding read -n shop --clusterrole view --serviceaccount shop:default')
  const reader = withUser({ token: kubectl('create token default -n shop') })
  await expect.poll(() => idsThat('not-graded', shop, reader), patience).toEqual(['secret', 'custom'])
  const expired = withUser({ token: 'expired' })
  expect(await idsThat('not-graded', shop, expired)).toEqual(all)

  await grade(shop)
  const [out, output] = [join(folder, 'result.json'), new Sink()]
  const [earlier, args] = [readFileSync(out, 'utf8'), [shop, '--kubeconfig', expired, '--out', out]]
  expect(await gradeProgram(args, { argv: args, env: {}, stdout: output, stderr: output })).not.toBe(0)
  expect(output.text).toContain(`the earlier result stays in ${out}`)
  expect(readFileSync(out, 'utf8')).toBe(earlier)
})

const earned = async (): Promise<number> => (await grade('file-manager')).total.earned

step("the file manager's variants earn rising points", async () => {
  // Of the 10 points, 2.5 need hosts.
  expect((await grade('file-manager')).total).toEqual({ earned: 0.5, possible: 10, notGraded: 2.5 })
  for (const [variant, points] of Object.entries({ basic: 3.5, advanced1: 5.5, advanced2: 7.5 })) {
    await cluster.up({ vars: { 'file-manager': { variant } } })
    await expect.poll(earned, patience).toBe(points)
  }
})

step('the command joins 300 of its results into one CSV', async () => {
  const result = await grade('file-manager')
  mkdirSync(join(folder, 'class'))
  for (let i = 0; i < 300; i++) write(`class/${i}.json`, JSON.stringify({ ...result, student: `Íñigo Muñoz ${i}` }))
  const began = performance.now()
  const csv = execFileSync(process.execPath, ['playbooks/lib/cli.mjs', 'grade', '--collect', join(folder, 'class')])
  figure('300 results in one CSV', (performance.now() - began) / 1000, { atMost: 5 }, 's')
  expect(`${csv}`.match(/^"Íñigo Muñoz \d+",.*,7\.5,10,2\.5,/gm)).toHaveLength(300)
})

step('each of its checks of objects fails for a planted mistake', async () => {
  const status = { conditions: [{ type: 'Ready', status: 'False' }] }
  kubectl(`patch node/worker3 --subresource status --type merge -p ${JSON.stringify({ status })}`)
  expect(await idsThat('failed', 'file-manager')).toEqual(['nodes'])
  for (const { id, object, patch } of fileManagerMistakes) {
    expect(await idsThat('passed', 'file-manager')).toContain(id)
    kubectl(`patch ${object} --type json -p ${patch}`)
    await expect.poll(() => idsThat('failed', 'file-manager'), patience).toContain(id)
  }
  expect(await idsThat('failed', 'file-manager')).toContain('spread')
})
