/**
 * `grade --kubeconfig` against a real API server with its controllers: every way to read objects, every kind of
 * credentials, the checks of meaning, and the file manager's rubric for each variant and for planted mistakes. Kubelets are simulated.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import type { Result } from '../../course/commands/grade/result.ts'
import { Sink } from '../../engine/report/samples/sink.ts'
import { callCommand } from '../../lab/testing/in-process.ts'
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

async function grade(rubric: string, config = kubeconfig, ...flags: readonly string[]): Promise<Result> {
  const [out, output] = [join(folder, 'result.json'), new Sink()]
  const args = [rubric, '--kubeconfig', config, '--out', out, ...flags]
  rmSync(out, { force: true })
  const exit = await callCommand('grade', args, { env: {}, stdout: output, stderr: output })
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
  expect(await callCommand('grade', args, { env: {}, stdout: output, stderr: output })).not.toBe(0)
  expect(output.text).toContain(`the earlier result stays in ${out}`)
  expect(readFileSync(out, 'utf8')).toBe(earlier)
})

/** Grades checks in a namespace. Returns `OUTCOME: SAW` of each, with a line for each warning. */
async function gradeIn(namespace: string, checks: readonly string[], config = kubeconfig): Promise<readonly string[]> {
  const lines = checks.map((check, i) => `- { id: c${i}, points: 1, ${check} }`)
  const rubric = write('checks.yaml', ['name: checks', 'checks:', ...lines].join('\n'))
  const result = await grade(rubric, config, '--namespace', namespace)
  return result.checks.map(({ outcome, saw, warnings = [] }) => [`${outcome}: ${saw}`, ...warnings].join('\n'))
}

async function expectMarks(namespace: string, marks: Readonly<Record<string, RegExp>>, config?: string): Promise<void> {
  const seen = await gradeIn(namespace, Object.keys(marks), config)
  expect(seen).toEqual(Object.values(marks).map(mark => expect.stringMatching(mark)))
}

function createIn(namespace: string, ...objects: readonly string[]): void {
  const all = [`{ apiVersion: v1, kind: Namespace, metadata: { name: ${namespace} } }`, ...objects]
  kubectl(`apply -n ${namespace} -f -`, all.map(object => `---\n${object}\n`).join(''))
}

const passed = /^passed: .*$/
const deployment = (name: string, replicas: number, pod: string) =>
  `{ apiVersion: apps/v1, kind: Deployment, metadata: { name: ${name} }, spec: { replicas: ${replicas},
     selector: { matchLabels: { app: server } }, template: { metadata: { labels: { app: server } }, spec: ${pod} } } }`

step('fields compare as the API means them, and unknown ones are named', async () => {
  const pod = `{ hostNetwork: false, containers: [{ name: app, image: "docker.io/library/nginx:1.20" }],
    volumes: [{ name: keys, secret: { secretName: db, defaultMode: 0400 } }] }`
  createIn('stored', deployment('idle', 0, pod))
  const idle = (field: string) => `get: deploy/idle, expect: { spec.template.spec.${field} }`
  await expectMarks('stored', {
    [idle('hostNetwork: false, status.availableReplicas: 0')]: passed,
    [idle('volumes.secret.defaultMode: 0400')]: passed,
    [idle('containers.image: "nginx:1.20"')]: passed,
    [idle('securityContext: { exists: true }')]: /^failed: .*securityContext is empty/,
    [idle('containers: { every: { resources.limits.cpu: { not: 1 }, env.valeu: { not: 1 } } }')]:
      /^passed: .*\nDeployment has no field spec.template.spec.containers.env.valeu; did you mean value\?$/,
    'get: pods, where: { spec.containers.securityContext.priviledged: true }, count: 0':
      /^passed: .*\nPod has no field .*; did you mean privileged\?$/,
    'get: pods, where: { metadata.labels.example.org/team: a, spec.containers.0.name: a }, count: 0':
      /^passed: .*\n.*did you mean spec.containers\[0\]\?$/,
    'get: widgets.example.org, where: { spec.anything: 1 }, count: 0': passed,
    'get: gadgets.example.com, count: 0': /^passed: .*\nthe cluster has no kind gadgets.example.com/,
    'get: podz, count: 0': /^failed: the cluster has no kind podz; did you mean pods?\?$/,
  })
})

step('as tells what RBAC allows, however the roles are written', async () => {
  const rbac = 'apiVersion: rbac.authorization.k8s.io/v1'
  const binding = (name: string, role: string, subject: string) =>
    `{ ${rbac}, kind: RoleBinding, metadata: { name: ${name} }, roleRef: ${role}, subjects: [${subject}] }`
  createIn(
    'access',
    '{ apiVersion: v1, kind: ServiceAccount, metadata: { name: app } }',
    `{ ${rbac}, kind: Role, metadata: { name: reader }, rules: [
       { apiGroups: [""], resources: [pods, pods/log], verbs: [get, list, delete] },
       { apiGroups: [""], resources: [secrets], resourceNames: [db], verbs: [get] },
       { apiGroups: [apps], resources: ["*"], verbs: [watch] } ] }`,
    binding('apps', '{ kind: Role, name: reader }', '{ kind: Group, name: "system:serviceaccounts:access" }'),
    binding('ana', '{ kind: ClusterRole, name: view }', '{ kind: User, name: ana }, { kind: Group, name: class }'),
    '{ apiVersion: v1, kind: ServiceAccount, metadata: { name: owner } }',
    binding('owners', '{ kind: ClusterRole, name: admin }', '{ kind: ServiceAccount, name: owner }'),
  )
  await expectMarks('access', {
    'as: sa/app, can: ["get,list po", get pods/log, get secret/db, watch deployments.apps]': passed,
    'as: sa/app, cannot: [create pods/exec, get secrets, list pods -A, list pods -n shop, get nodes, "* *"]':
      /^passed: .*\nsa\/app can get secrets\/db through resourceNames; .*$/,
    'as: serviceaccount/app, can: "list,watch pods", cannot: "create,delete pods"':
      /^failed: serviceaccount\/app cannot watch pods; can delete pods$/,
    'as: "serviceaccount/access:app", namespace: shop, cannot: get pods': passed,
    'as: sa/nobody, cannot: get pods': /^failed: ServiceAccount access\/nobody does not exist$/,
    'as: sa/app, cannot: get secrest': /^failed: the cluster has no kind secrest/,
    'as: user/ana, can: list services, cannot: get secrets': passed,
    'as: group/class, can: list services': passed,
  })
  const config = parse(readFileSync(kubeconfig, 'utf8'))
  const user = { token: kubectl('create token owner -n access') }
  const owner = write('owner.conf', stringify({ ...config, users: [{ ...config.users[0], user }] }))
  await expectMarks(
    'access',
    { 'as: sa/app, can: get pods': passed, 'as: sa/app, can: get nodes': /^not-graded/ },
    owner,
  )
})

step("a stuck rollout and a claim at another path lose the file manager's points", async () => {
  const servers = (image: string, volume: string, claim = 'nfs-pvc') =>
    deployment(
      'server-deployment',
      3,
      `{ containers: [{ name: server, image: ${image}, volumeMounts: [{ name: ${volume}, mountPath: /app/FileManagerDir/ }] }],
         volumes: [{ name: private, emptyDir: {} }, { name: shared, persistentVolumeClaim: { claimName: ${claim} } }] }`,
    )
  const storage = ['nfs-pvc', 'other'].flatMap(name => {
    const size = 'storageClassName: "", accessModes: [ReadWriteMany]'
    return [
      `{ apiVersion: v1, kind: PersistentVolume, metadata: { name: for-${name} }, spec: { ${size}, capacity: { storage: 1Mi },
         nfs: { server: nfs, path: ${name === 'other' ? '/data' : '/mnt/nfs-share'} }, claimRef: { namespace: servers, name: ${name} } } }`,
      `{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: ${name} },
         spec: { ${size}, volumeName: for-${name}, resources: { requests: { storage: 1Mi } } } }`,
    ]
  })
  const service = `{ apiVersion: v1, kind: Service, metadata: { name: server-service },
    spec: { selector: { app: server }, ports: [{ port: 32001 }] } }`
  const ids = ['server', 'replicas', 'balanced', 'shared-folder', 'nfs-claim']
  async function listPassed(): Promise<readonly string[]> {
    const { checks } = await grade('file-manager', kubeconfig, '--namespace', 'servers')
    return checks.filter(({ id, outcome }) => ids.includes(id) && outcome === 'passed').map(({ id }) => id)
  }
  createIn('servers', ...storage, service, servers('crash', 'private'))
  const endpoints = () => kubectl('get endpointslices -n servers -o jsonpath={.items[*].endpoints[*].conditions.ready}')
  await expect.poll(endpoints, patience).toBe('false false false')
  expect(await listPassed()).toEqual([])
  createIn('servers', servers('server', 'shared'))
  await expect.poll(listPassed, patience).toEqual(ids)
  createIn('servers', servers('missing', 'shared', 'other'))
  expect(await listPassed()).toEqual(['server', 'balanced', 'shared-folder'])
})

step("a solution earns the file manager's points under any names, and hints have those names", async () => {
  const program = (name: string, replicas: number, more = '') =>
    `{ apiVersion: apps/v1, kind: Deployment, metadata: { name: ${name} }, spec: { replicas: ${replicas},
       selector: { matchLabels: { rol: ${name} } }, template: { metadata: { labels: { rol: ${name} } }, spec: {
         affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [
           { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { rol: ${name} } } }] } },
         volumes: [{ name: datos, persistentVolumeClaim: { claimName: ficheros } }],
         containers: [{ name: main, image: main, ${more} }] } } } }`
  const entry = (name: string, port: number, rol: string) =>
    `{ apiVersion: v1, kind: Service, metadata: { name: ${name} },
       spec: { type: NodePort, selector: { rol: ${rol} }, ports: [{ port: ${port}, nodePort: ${port} }] } }`
  const size = 'storageClassName: "", accessModes: [ReadWriteMany]'
  const servers = (replicas: number) =>
    program('almacen', replicas, 'volumeMounts: [{ name: datos, mountPath: /app/FileManagerDir }]')
  async function listFailures(): Promise<readonly string[]> {
    const { checks } = await grade('file-manager', kubeconfig, '--namespace', 'practica')
    return checks.flatMap(({ id, outcome, saw, hint }) => (outcome === 'failed' ? `${id}: ${saw}. ${hint}` : []))
  }
  const expectFailure = (text: string) =>
    expect.poll(async () => (await listFailures()).join('\n'), patience).toContain(text)
  createIn(
    'practica',
    `{ apiVersion: v1, kind: PersistentVolume, metadata: { name: disco }, spec: { ${size}, capacity: { storage: 5Gi },
       nfs: { server: nfs, path: /mnt/nfs-share/ } } }`,
    `{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: ficheros },
       spec: { ${size}, volumeName: disco, resources: { requests: { storage: 5Gi } } } }`,
    program('central', 1),
    servers(3),
    entry('entrada', 32002, 'central'),
  )
  await expectFailure('replicas: no Service has the port 32001; found entrada (32002). Create a Service')
  createIn('practica', entry('salida', 32001, 'almacn'))
  await expectFailure(
    'Service salida selects rol=almacn, which matches no Deployment; found almacen (rol=almacen), central',
  )
  createIn('practica', entry('salida', 32001, 'almacen'))
  await expect.poll(listFailures, patience).toEqual([])
  createIn('practica', servers(2))
  await expectFailure('spec.replicas is 2, expected { atLeast: 3 }. almacen needs three or more pods')
  kubectl('delete -n practica service/entrada service/salida persistentvolume/disco --wait=false')
})

step('a grant by name and a plain init container get warnings whose spellings work, and 0% is 0', async () => {
  const rbac = 'apiVersion: rbac.authorization.k8s.io/v1, metadata: { name: ci }'
  createIn(
    'subtle',
    '{ apiVersion: v1, kind: ServiceAccount, metadata: { name: ci } }',
    `{ ${rbac}, kind: Role, rules: [{ apiGroups: [""], resources: [secrets], resourceNames: [db], verbs: [get] }] }`,
    `{ ${rbac}, kind: RoleBinding, roleRef: { kind: Role, name: ci }, subjects: [{ kind: ServiceAccount, name: ci }] }`,
    `{ apiVersion: apps/v1, kind: Deployment, metadata: { name: web }, spec: {
       strategy: { rollingUpdate: { maxUnavailable: 0% } }, selector: { matchLabels: { app: web } },
       template: { metadata: { labels: { app: web } }, spec: {
         volumes: [{ name: logs, emptyDir: {} }], containers: [{ name: web, image: nginx }],
         initContainers: [{ name: shipper, image: busybox, volumeMounts: [{ name: logs, mountPath: /logs }] }] } } } }`,
  )
  const sidecar = "'spec.template.spec.initContainers[name=shipper].restartPolicy': Always"
  const checks = [
    "as: serviceaccount/ci, cannot: ['get,list secrets']",
    "as: serviceaccount/ci, cannot: ['get secrets/db']",
    'as: serviceaccount/ci, can: [get secret/db], cannot: [get secrets]',
    'get: deploy/web, mounts: { /logs: { container: shipper } }',
    `get: deploy/web, expect: { ${sidecar} }`,
    'get: deploy/web, expect: { spec.strategy.rollingUpdate.maxUnavailable: 0 }',
  ].map((check, index) => `{ id: c${index}, points: 1, ${check} }`)
  const rubric = write('subtle.yaml', `name: subtle\nnamespace: subtle\nchecks: [${checks.join(', ')}]`)
  const mark = async () => (await grade(rubric)).checks.map(({ outcome, warnings = [] }) => [outcome, ...warnings])
  await expect
    .poll(mark, patience)
    .toEqual([
      ['passed', expect.stringContaining("add 'get secrets/db' to cannot")],
      ['failed'],
      ['passed'],
      ['passed', expect.stringContaining(sidecar)],
      ['failed'],
      ['passed'],
    ])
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
  for (const { ids, object, patch } of fileManagerMistakes) {
    expect(await idsThat('passed', 'file-manager')).toEqual(expect.arrayContaining(ids))
    kubectl(`patch ${object} --type json -p ${patch}`)
    await expect.poll(() => idsThat('failed', 'file-manager'), patience).toEqual(expect.arrayContaining(ids))
  }
  expect(await idsThat('failed', 'file-manager')).toContain('spread')
})
