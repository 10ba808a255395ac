import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { type Files, writeFiles } from '../../../engine/testing/files.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { parseManifests } from '../../../kube/manifest/read/parse.ts'
import { manifest } from '../../apps/testing/project.ts'
import { runInProcess } from '../../testing/in-process.ts'

/** A project that is the app `shop` of a lab that does not exist. */
function writeShop(files: Files, entry: object = {}, lab: object = {}) {
  const hosts = {
    one: { groups: ['control-plane', 'cluster', 'workers', 'storage', 'registry'], memory: '3G', cpus: 2 },
  }
  const inventory = { lab: 'demo', provider: 'local', hosts, apps: { shop: { folder: '.', ...entry } }, ...lab }
  const [folder, home] = [writeFolder({ ...files, 'andamio.yaml': stringify(inventory) }), writeFolder()]
  async function render(...args: readonly string[]) {
    const printed = { stdout: '', stderr: '' }
    const spies = (['stdout', 'stderr'] as const).map(name =>
      vi.spyOn(process[name], 'write').mockImplementation((text, done: unknown) => {
        printed[name] += text
        if (typeof done === 'function') done()
        return true
      }),
    )
    const env = { XDG_STATE_HOME: join(home, 'state'), XDG_CACHE_HOME: join(home, 'cache'), PATH: '' }
    const { exit, stderr } = await runInProcess('render', ['-i', join(folder, 'andamio.yaml'), ...args], env)
    for (const spy of spies) spy.mockRestore()
    const objects = parseManifests(printed.stdout, 'stdout').objects.map(({ object }) => object)
    const error = stderr.replace(/\s+/g, ' ')
    return { exit, objects, text: printed.stdout, notes: printed.stderr.replaceAll(`${folder}/`, ''), error }
  }
  return { folder, render, out: join(folder, 'handin') }
}

const web = `# Two would share the port.
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  containers:
  - name: web   # built by hand
    image: ana/web:latest
`
const service = manifest('Service', 'broker', { spec: { ports: [{ port: 32002 }] } })
const claim = (metadata: object, spec: object = {}) =>
  manifest('PersistentVolumeClaim', '', { metadata, spec: { resources: { requests: { storage: '1Gi' } }, ...spec } })
const dockerfile = 'FROM scratch\nRUN echo 10.96.7.7 >/broker\nCMD ["server", "10.96.7.7", "32002"]\n'

test('prints a file as it was written, without a lab and without the program of its provider', async () => {
  const { render } = writeShop({ 'k8s/web.yml': web, 'web/Dockerfile': 'FROM scratch\n' }, {}, { provider: 'docker' })
  const { exit, text, notes } = await render()
  expect({ exit, text }).toEqual({ exit: 0, text: `---\n# Source: web.yml\n${web}` })
  expect(notes).toContain('the image ana/web:latest, which up puts only into this lab')
})

test('refuses the name of a built image that only up can run', async () => {
  const files = { 'k8s/web.yml': web.replace('ana/', 'gcr.io//'), 'web/Dockerfile': 'FROM scratch\n' }
  const { exit, text, error } = await writeShop(files, { images: { 'gcr.io//web': './web' } }).render()
  expect({ exit, text }).toEqual({ exit: 64, text: '' })
  expect(error).toContain('has the invalid image name gcr.io//web:latest')
})

test('lets another cluster pull an image that has the pull policy Never', async () => {
  const { render } = writeShop({
    'k8s/web.yml': `${web}    imagePullPolicy: Never\n`,
    'web/Dockerfile': 'FROM scratch\n',
  })
  expect((await render()).text).toContain('imagePullPolicy: IfNotPresent')
})

test('puts namespaces first, names that of the entry, and keeps one copy of an object', async () => {
  const { render } = writeShop(
    {
      'k8s/a.yaml':
        web + manifest('ConfigMap', '', { metadata: { name: 'c', namespace: 'other' }, data: { a: 'old' } }),
      'k8s/b.yaml': manifest('ConfigMap', '', { metadata: { name: 'c', namespace: 'other' }, data: { a: 'new' } }),
      'k8s/ns.yaml': manifest('Namespace', 'other'),
    },
    { namespace: 'shop' },
  )
  expect((await render()).objects).toMatchObject([
    { kind: 'Namespace', metadata: { name: 'shop' } },
    { kind: 'Namespace', metadata: { name: 'other' } },
    { kind: 'Pod', metadata: { namespace: 'shop' } },
    { data: { a: 'new' } },
  ])
})

test('leaves out secret values with their comments, and prints the commands that create them', async () => {
  const secret = `---\n# was hunter2\n${manifest('Secret', 'db', { stringData: { password: 'hunter2' } }).slice(4)}`
  const { render } = writeShop(
    {
      'k8s/all.yaml': web + secret,
      '.env': 'TOKEN=hunter2\n',
      'key.pem': 'hunter2\nhunter2\n',
      'init.sql': 'SELECT 1',
    },
    {
      namespace: 'shop',
      secrets: { tls: { type: 'example/tls', files: ['key.pem'] } },
      configMaps: { settings: { envFile: '.env' }, schema: { files: ['init.sql'] } },
    },
  )
  const { objects, text, notes } = await render()
  expect(text + notes).not.toMatch(/hunter2|aHVudGVy/)
  expect(objects.map(({ metadata }) => metadata.name)).toEqual(['shop', 'web', 'schema'])
  expect(notes.match(/kubectl create .*/g)).toEqual([
    'kubectl create secret generic db --namespace shop --from-literal=password=<value>',
    'kubectl create secret generic tls --namespace shop --type=example/tls --from-file=key.pem=<file>',
    'kubectl create configmap settings --namespace shop --from-literal=TOKEN=<value>',
  ])
})

test('names no namespace for the Secrets and ConfigMaps of an app that names none', async () => {
  const entry = { secrets: { db: '.env' }, configMaps: { schema: { files: ['init.sql'] } } }
  const { render } = writeShop({ 'k8s/web.yaml': web, '.env': 'TOKEN=a\n', 'init.sql': 'SELECT 1' }, entry)
  const { objects, text, notes } = await render()
  expect(objects.map(({ kind }) => kind)).toEqual(['Pod', 'ConfigMap'])
  expect(text).not.toContain('namespace')
  expect(notes).toContain('kubectl create secret generic db --from-literal=TOKEN=<value>')
})

test("has none of andamio's marks or volumes, and says what another cluster lacks", async () => {
  const filled = claim({ name: 'seed', annotations: { 'andamio.dev/fill-from': 'data', keep: 'me' } })
  const shared = claim({ name: 'files' }, { storageClassName: 'fast', accessModes: ['ReadWriteMany'] })
  const user = `${web}    envFrom: [{ secretRef: { name: mail } }]\n`
  const certificate = manifest('Certificate', 'web', {}, 'cert-manager.io/v1')
  const { render } = writeShop({ 'k8s/all.yaml': user + filled + shared + certificate, 'data/a': '' })
  const { objects, text, notes } = await render('shop')
  expect(text).not.toMatch(/andamio|volumeName|filled/)
  expect(objects.map(({ metadata }) => metadata.name)).toEqual(['web', 'seed', 'files', 'web'])
  expect(notes).toMatchInlineSnapshot(`
    "Another cluster must supply:
      a default StorageClass
      the CRDs and the operator of cert-manager.io
      the Secret default/mail
      the StorageClass fast with ReadWriteMany

    kubectl differs from up:
      PersistentVolumeClaim default/seed starts empty; up fills it from data
    "
  `)
})

test.each([
  [undefined, undefined],
  ['nginx', undefined],
  ['alb', undefined],
  ['kong', { 'konghq.com/plugins': 'key-auth' }],
  [undefined, { 'konghq.com/plugins': 'key-auth' }],
])('an Ingress and a claim keep the class %s, with %j', async (name, annotations) => {
  const defaultBackend = { service: { name: 'broker', port: { number: 32002 } } }
  const ingress = manifest(
    'Ingress',
    'web',
    { metadata: { name: 'web', annotations }, spec: { ingressClassName: name, defaultBackend } },
    'networking.k8s.io/v1',
  )
  const source = service + ingress + claim({ name: 'files' }, { storageClassName: name && 'standard' })
  const { objects } = await writeShop({ 'k8s/all.yaml': source }).render()
  expect(objects).toEqual(parseManifests(source, '').objects.map(({ object }) => object))
})

describe('an address of an earlier cluster', () => {
  const files = { 'k8s/web.yaml': web, 'web/Dockerfile': dockerfile }

  test('is replaced without a lab if the Service has its own cluster IP', async () => {
    const pinned = service.replace('spec:', 'spec:\n  clusterIP: 10.96.0.50')
    const { render } = writeShop({ ...files, 'k8s/z.yaml': pinned }, { replace: { '10.96.7.7': 'service/broker' } })
    const { objects, text, notes } = await render()
    expect(objects[0]).toMatchObject({ spec: { containers: [{ args: ['server', '10.96.0.50', '32002'] }] } })
    expect(text).toContain('# built by hand')
    expect(notes).toContain('web/Dockerfile:2: RUN has 10.96.7.7; no manifest can override it')
    expect(notes).toContain('web/Dockerfile:3: CMD has 10.96.7.7; the manifests override it')
  })

  test.each([
    ['service/broker', 'the cluster IP of Service broker'],
    ['public', 'the address of one for clients'],
  ])('needs the lab for %s', async (target, what) => {
    const { render, out } = writeShop({ ...files, 'k8s/z.yaml': service }, { replace: { '10.96.7.7': target } })
    const { exit, error } = await render('--out', out)
    expect(exit).toBe(69)
    expect(error).toContain(`The manifests need ${what}, which only the running lab has`)
    expect(existsSync(out)).toBe(false)
  })

  test('is named if nothing replaces it', async () => {
    const { notes } = await writeShop({ ...files, 'k8s/z.yaml': service }).render()
    expect(notes).toContain("web/Dockerfile:3: 10.96.7.7 is not in the app's `replace`")
  })
})

test.each([
  ['an unknown app', { 'k8s/web.yaml': web }, {}, ['shpo'], /no app shpo.*shop/],
  ['an inventory without apps', {}, { apps: {} }, [], /no app to render/],
  ['a broken file beside a good one', { 'k8s/web.yaml': web, 'k8s/z.yaml': `${service}\tx: 1` }, {}, [], /z\.yaml:\d/],
])('%s prints no object', async (_, files, lab, args, message) => {
  expect(await writeShop(files, {}, lab).render(...args)).toMatchObject({
    exit: 64,
    text: '',
    error: expect.stringMatching(message),
  })
})

describe('--out', () => {
  const files = { 'k8s/web/pod.yaml': web, 'k8s/broker/pod.yaml': service }

  test('writes one flat folder, and replaces only what it has written', async () => {
    const { folder, render, out } = writeShop({ ...files, 'handin/report.pdf': 'mine' })
    expect((await render('--out', out)).text).toContain('Wrote 2 objects')
    expect(readFileSync(join(out, 'web-pod.yaml'), 'utf8')).toBe(web)
    rmSync(join(folder, 'k8s/broker'), { recursive: true })
    writeFiles(folder, { 'k8s/web/pod.yaml': `${web}# more\n`, 'k8s/a.yaml': manifest('ConfigMap', 'a') })
    expect((await render('--out', out)).text).toContain('Removed broker-pod.yaml')
    expect(readdirSync(out)).toEqual(['.andamio-render', 'a.yaml', 'report.pdf', 'web-pod.yaml'])
    expect(readFileSync(join(out, 'web-pod.yaml'), 'utf8')).toContain('# more')
  })

  test.each([{}, { manifests: '.' }])('is no source of an app with the entry %j', async entry => {
    const { folder, render, out } = writeShop({ 'web.yaml': web, 'z.yaml': service }, entry)
    await render('--out', join(out, 'k8s'))
    rmSync(join(folder, 'z.yaml'))
    expect((await render()).objects).toMatchObject([{ kind: 'Pod' }])
  })

  test('keeps a rendered file that was edited since, and writes no other', async () => {
    const { folder, render, out } = writeShop(files)
    await render('--out', out)
    writeFiles(folder, { 'handin/web-pod.yaml': `${web}# mine\n`, 'k8s/a.yaml': manifest('ConfigMap', 'a') })
    expect(await render('--out', out)).toMatchObject({
      exit: 64,
      error: expect.stringContaining('edited web-pod.yaml'),
    })
    expect(readFileSync(join(out, 'web-pod.yaml'), 'utf8')).toContain('# mine')
    expect(existsSync(join(out, 'a.yaml'))).toBe(false)
  })

  test.each([
    ['.', 'a folder of its own'],
    ['k8s', 'a folder of its own'],
    ['andamio.yaml', 'cannot be written'],
  ])('refuses %s', async (path, message) => {
    const { folder, render } = writeShop(files)
    const before = readdirSync(folder, { recursive: true })
    expect(await render('--out', join(folder, path))).toMatchObject({
      exit: 64,
      error: expect.stringContaining(message),
    })
    expect(readdirSync(folder, { recursive: true })).toEqual(before)
  })
})
