import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Late } from '../../../engine/resource/late.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { podSpecOf, valuesAt } from '../../../kube/manifest/references.ts'
import { replaceTexts, withAddresses } from '../../../kube/manifest/replacements.ts'
import { type Files, manifest, writeProject } from '../testing/project.ts'
import { type App, readApps } from './app.ts'

const groups = new Map(Object.entries({ all: ['cp', 'nfs'], 'control-plane': ['cp'], storage: ['nfs'] }))
const broker = manifest('Service', 'broker', { spec: { ports: [{ port: 32002 }] } })
const server = (container: object = {}, spec: object = {}) =>
  manifest('Pod', 'server', { spec: { containers: [{ name: 'a', image: 'server', ...container }], ...spec } })
const volume = (server: string, path: string) =>
  manifest('PersistentVolume', 'data', { spec: { nfs: { server, path } } })
const lab = {
  addressOf: (host: string) => new Late(host, () => ({ cp: '10.55.0.2', nfs: '10.55.0.3' })[host]),
  clientAddressOf: () => new Late('clients', () => '127.0.0.1'),
}

/** The app, and its last object as it is applied. */
async function read(files: Files, replace: Record<string, string>, hosts = groups) {
  const root = writeProject({ 'k8s/a.yaml': broker, ...files })
  const shop = { manifests: ['k8s'], replace, ...(files.Dockerfile && { images: { server: { context: '.' } } }) }
  const [app] = (await readApps({ apps: { shop }, file: join(root, 'lab.yaml'), groups: hosts })) as [App]
  const { documents = [] } = app.system.use({}, undefined as never) ?? {}
  const document = withAddresses(documents.at(-1) as never, app.system.replacements ?? new Map(), lab)
  const object = (document.render?.(new Map([['/Service/default/broker', '10.96.0.77']])) ??
    document.object) as AnyObject
  return { app, document, object, container: valuesAt(podSpecOf(object), 'containers')[0] }
}

test.each([
  [
    '10.0.0.1',
    '10.0.0.1 10.0.0.11 110.0.0.1 10.0.0.1.5 a://10.0.0.1:80 10.0.0.1.nip.io',
    'X 10.0.0.11 110.0.0.1 10.0.0.1.5 a://X:80 X.nip.io',
  ],
  ['server-deploy', 'server-deploy server-deployment my-server-deploy', 'X server-deployment my-server-deploy'],
  ['$(curl -s a.b)', 'run $(curl -s a.b):1 $(curl -s aXb)', 'run X:1 $(curl -s aXb)'],
])('the key %s is literal, and matches no part of a longer word', (key, before, after) => {
  expect(replaceTexts(before, [key], () => 'X')).toBe(after)
})

test('the CMD of a Dockerfile becomes the arguments of its container, and the image stays as it is', async () => {
  const Dockerfile = 'FROM scratch\nCMD echo $$ $(date) && /server 172.31.30.47 32002 $(curl -s a.test) 32001\n'
  const replace = { '172.31.30.47': 'service/broker', '$(curl -s a.test)': 'public' }
  const { app, document, container } = await read({ Dockerfile, 'k8s/b.yaml': server() }, replace)
  expect(container).toMatchObject({
    args: ['/bin/sh', '-c', 'echo $$$ $$(date) && /server 10.96.0.77 32002 127.0.0.1 32001'],
  })
  expect(document.render?.()).toBeInstanceOf(Late)
  expect(document.services).toMatchObject([{ kind: 'Service', namespace: 'default', name: 'broker' }])
  expect(app.notes).toContain('replaces 172.31.30.47 by the cluster IP of Service default/broker, in Pod server')
  expect([...app.warnings, ...app.mistakes]).toEqual([])
})

test.each<[string, string, object, object]>([
  [
    'an ENTRYPOINT takes its CMD along',
    'ENTRYPOINT ["/a", "OLD"]\nCMD ["b"]',
    {},
    { command: ['/a', '10.55.0.2'], args: ['b'] },
  ],
  [
    "the container's arguments win",
    'ENTRYPOINT ["/a", "OLD"]\nCMD ["b"]',
    { args: ['c'] },
    { command: ['/a', '10.55.0.2'], args: ['c'] },
  ],
  ["the container's command wins", 'CMD ["OLD"]', { command: ['/a'] }, { command: ['/a'] }],
  ['an inherited CMD', 'CMD ["OLD"]\nFROM base', {}, { args: ['10.55.0.2'] }],
  ['an inherited CMD that an ENTRYPOINT resets', 'CMD ["OLD"]\nFROM base\nENTRYPOINT ["/a"]', {}, {}],
  ['the CMD of another stage', 'CMD ["OLD"]\nFROM scratch\nCOPY --from=base / /', {}, {}],
  ['another shell', 'SHELL ["bash", "-ec"]\nCMD a OLD', {}, { args: ['bash', '-ec', 'a 10.55.0.2'] }],
  [
    'ENV, with what is derived from it',
    'ARG A=OLD\nENV B=$A C=1\nENV D=tcp://$B:1 E=OLD',
    { env: [{ name: 'E', value: 'own' }] },
    {
      env: [
        { name: 'B', value: '10.55.0.2' },
        { name: 'D', value: 'tcp://10.55.0.2:1' },
        { name: 'E', value: 'own' },
      ],
    },
  ],
])('%s', async (_, lines, own, expected) => {
  const files = { Dockerfile: `FROM scratch AS base\n${lines}\n`, 'k8s/b.yaml': server(own) }
  expect((await read(files, { OLD: 'host/cp' })).container).toEqual({ name: 'a', image: 'server', ...expected })
})

test('a port in a key tells the uses of an address apart, and stays', async () => {
  const replace = { '10.0.0.1': 'storage', '10.0.0.1 32002': 'service/broker', '10.0.0.1:32001': 'public' }
  const args = ['10.0.0.1', '32002', 'tcp://10.0.0.1:32001', 'a 10.0.0.1 320021']
  const { app, container } = await read({ 'k8s/b.yaml': server({ args }) }, replace)
  expect(container).toMatchObject({ args: ['10.96.0.77', '32002', 'tcp://127.0.0.1:32001', 'a 10.55.0.3 320021'] })
  expect(app.warnings).toEqual([])
})

test("a provisioner's variable follows the path of its volume", async () => {
  const volumes = [{ name: 'a', nfs: { server: 'A', path: '/srv' } }]
  const env = [
    { name: 'NFS_PATH', value: '/srv' },
    { name: 'HOME', value: '/srv' },
  ]
  const { container } = await read({ 'k8s/b.yaml': server({ env }, { volumes }) }, { A: 'storage' })
  expect(valuesAt(container, 'env.value')).toEqual(['/mnt/nfs-share/srv', '/srv'])
})

test("a Secret's value is replaced, and a plain text may be a label", async () => {
  const secret = manifest('Secret', 'db', { data: { URL: btoa('db://a:b@10.0.0.1/x'), KEY: '/w==' } })
  expect((await read({ 'k8s/b.yaml': secret }, { '10.0.0.1': 'host/cp' })).object.data).toEqual({
    URL: btoa('db://a:b@10.55.0.2/x'),
    KEY: '/w==',
  })
  const labelled = manifest('ConfigMap', 'a', { metadata: { name: 'a', labels: { app: 'old' } } })
  expect((await read({ 'k8s/b.yaml': labelled }, { old: 'text/new' })).object.metadata.labels).toEqual({ app: 'new' })
  expect((await read({ 'k8s/b.yaml': labelled }, { old: 'host/cp' })).object.metadata.labels).toEqual({ app: 'old' })
})

test.each([
  ['/mnt/nfs-share/', '/mnt/nfs-share/', []],
  ['/mnt/nfs-share/a', '/mnt/nfs-share/a', ['/mnt/nfs-share/a']],
  ['/mnt/nfs-shared/', '/mnt/nfs-share/mnt/nfs-shared', ['/mnt/nfs-share/mnt/nfs-shared']],
  ['/', '/mnt/nfs-share', []],
])('the NFS path %s becomes %s', async (written, path, folders) => {
  const { app, object } = await read({ 'k8s/b.yaml': volume('<IP>', written) }, { '<IP>': 'storage' })
  expect(object.spec).toEqual({ nfs: { server: '10.55.0.3', path } })
  expect(app.system.nfsFolders).toEqual(folders)
})

test('a key that matches nothing is reported, unless it is to be kept', async () => {
  const { app } = await read({ 'k8s/b.yaml': volume('10.0.0.11', '/') }, { '10.0.0.1': 'storage', '10.0.0.2': 'keep' })
  expect(app.unmatchedKeys).toEqual(['10.0.0.1'])
})

test.each([
  ['host/pc', '/', groups, /apps.shop.replace A cannot be replaced by host\/pc: there is no such host/],
  ['service/brokr', '/', groups, /no app declares that Service.*broker/],
  ['service/other/broker', '/', groups, /no app declares that Service/],
  ['storage', '/', new Map(), /the lab has no storage host/],
  ['storage', '/srv/../../etc', groups, /b.yaml:9:5 The NFS path/],
])('%s with the path %s is a mistake', async (target, path, hosts, expected) => {
  const { app } = await read({ 'k8s/b.yaml': volume('A', path) }, { A: target }, hosts)
  expect(app.mistakes.map(({ place, message, next }) => `${place} ${message} ${next}`)).toEqual([
    expect.stringMatching(expected),
  ])
})

test.each([
  ['nfs', '/mnt/nfs ./nfs ~/nfs data/nfs $HOME/nfs /nfs/a file:///nfs http://a/nfs', ''],
  ['nfs', 'nfs://nfs/nfs nfs:/srv/nfs a@nfs --host=nfs', 'nfs://X/nfs X:/srv/nfs a@X --host=X'],
  ['10.0.0.1', '/mnt/10.0.0.1 --log=/var/a-10.0.0.1', ''],
  ['10.0.0.1', 'dns:///10.0.0.1:50051', 'dns:///X:50051'],
  ['10.0.0.1', '/bin/a 10.0.0.1 s/A/10.0.0.1/ /dev/tcp/10.0.0.1/80', '/bin/a X s/A/X/ /dev/tcp/X/80'],
])('the address %s is replaced only where a host can stand: %s', async (key, before, after) => {
  const volumeMounts = [{ name: 'a', mountPath: `/mnt/${key}`, subPath: key }]
  const { container } = await read({ 'k8s/b.yaml': server({ args: [before], volumeMounts }) }, { [key]: 'storage' })
  expect(container).toMatchObject({ args: [after.replaceAll('X', '10.55.0.3') || before], volumeMounts })
})

test.each<[string, Files]>([
  [
    'the manifest',
    {
      'k8s/b.yaml': server({
        env: [
          { name: 'B_HOST', value: 'OLD' },
          { name: 'B_PORT', value: '32002' },
        ],
      }),
    },
  ],
  ['the Dockerfile', { 'k8s/b.yaml': server(), Dockerfile: 'FROM scratch\nENV B_HOST=OLD B_PORT=32002 OTHER=1' }],
])('the port of a key may be in a second variable of %s', async (_, files) => {
  const { container } = await read(files, { OLD: 'storage', 'OLD 32002': 'service/broker' })
  expect(valuesAt(container, 'env.value')).toEqual(['10.96.0.77', '32002'])
})

test("keys and replacements in a Secret's data are UTF-8, and other bytes stay", async () => {
  const encode = (text: string) =>
    Buffer.concat([Buffer.from([0xf1, 0x20, 0xed, 0xb2, 0x80]), Buffer.from(` 💀 ${text}`)]).toString('base64')
  const secret = manifest('Secret', 'a', { data: { city: encode('Logroño') } })
  const { app, object } = await read({ 'k8s/b.yaml': secret }, { Logroño: 'text/Cádiz€' })
  expect([object.data, app.warnings]).toEqual([{ city: encode('Cádiz€') }, []])
})
