import { once } from 'node:events'
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connectLocal } from '../../../engine/connection/testing/local.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { buildContext } from '../../../kube/images/context.ts'
import { ContainerWriter } from '../../../kube/nodes/container-files.ts'
import { type ContainerOptions, startContainer } from '../../../kube/nodes/testing/container.ts'
import { SyncPlan } from '../../apps/deploy/sync-plan.ts'
import { writeProject } from '../../apps/testing/project.ts'
import { LiveUpdate, type RunningContainer } from './live-update.ts'

suiteNeeds('root', 'unshare', 'perl')

const sources = { 'www/index.html': 'one', 'www/old/page.html': 'old' }

/** The nodes are this machine. */
function open(sync: readonly string[] = ['www']) {
  const folder = writeProject({
    ...sources,
    Dockerfile: 'FROM scratch\nCOPY . /app\n',
    '.dockerignore': '**/*.log\n',
    'server.py': '',
  })
  const at = (path: string) => join(folder, path)
  const image = buildContext({ name: 'web', folder, dockerfile: at('Dockerfile') }, 'linux/amd64')
  const plan = new SyncPlan({
    app: { entry: { sync }, listDefiningFiles: () => [at('www/settings.yaml')] },
    inventory: at('andamio.yaml'),
    images: new Map([['web', image]]),
    secretRules: { secretFiles: [], publicFiles: [] },
    referenceOf: ({ tag }) => `registry.lab.internal/web:${tag}`,
  })
  const [said, lost, containers]: [string[], Set<string>, RunningContainer[]] = [[], new Set(), []]
  const note = (text: string) => void said.push(text.replace(/\S*shop\//, '').replace(/ in [\d.]+ s/, ''))
  const live: LiveUpdate = new LiveUpdate(plan, {
    print: note,
    onRebuild(obstacle) {
      note(obstacle?.text ?? 'rebuild')
      live.emit('rebuild')
    },
  })
  onTestFinished(() => live.close())
  const tasks = writeFolder()
  async function openWriter(node: string): Promise<ContainerWriter> {
    if (lost.has(node)) throw new Error('connection refused')
    return new ContainerWriter(connectLocal(node), tasks)
  }
  async function start(pod: string, node: string, options: ContainerOptions = {}) {
    const files = Object.fromEntries(Object.entries(sources).map(([path, text]) => [`app/${path}`, text]))
    const www = join((await startContainer(tasks, pod, { files, ...options })).root, 'app/www')
    containers.push({ id: pod, pod, node, image: 'web' })
    live.follow(containers, openWriter)
    const show = (path: string) =>
      statSync(join(www, path)).isFile() ? `${path}=${readFileSync(join(www, path))}` : `${path}/`
    return { www, list: () => readdirSync(www, { recursive: true, encoding: 'utf8' }).sort().map(show).join(' ') }
  }
  const accept = (...files: readonly string[]) => live.accept({ files: files.map(at), noticedAt: performance.now() })
  function save(files: Readonly<Record<string, string>>): boolean {
    writeFiles(folder, files)
    return accept(...Object.keys(files))
  }
  return { at, plan, live, said, lost, start, accept, save }
}

test('all replicas get an edit, and a container that starts later gets all edits', async () => {
  const { at, live, said, start, accept, save } = open()
  const replicas = [await start('a', 'worker1'), await start('b', 'worker1'), await start('c', 'worker2')]
  save({ 'www/index.html': 'two', 'www/new/run.sh': '#!/bin/sh\r\n' })
  await once(live, 'synced')
  rmSync(at('www/old'), { recursive: true })
  chmodSync(at('www/new/run.sh'), 0o775)
  accept('www/old/page.html', 'www/new/run.sh')
  await once(live, 'synced')
  const late = await start('d', 'worker2')
  await once(live, 'synced')
  for (const { list } of [...replicas, late]) expect(list()).toBe('index.html=two new/ new/run.sh=#!/bin/sh\n')
  expect(statSync(join(late.www, 'new/run.sh')).mode & 0o777).toBe(0o755)
  const synced = 'Synced 2 files to 3 containers.'
  expect(said).toEqual([synced, synced, 'Synced the earlier edits to d.'])
})

test('a lost node holds back no other, and catches up', async () => {
  const { live, said, lost, start, save } = open()
  lost.add('worker2')
  const [first, second] = [await start('a', 'worker1'), await start('b', 'worker2')]
  save({ 'www/index.html': 'two' })
  await once(live, 'synced')
  expect([first.list(), second.list()].map(text => text.split(' ')[0])).toEqual(['index.html=two', 'index.html=one'])
  expect(said.at(-1)).toContain('to 1 container. There is no answer from worker2')
  lost.clear()
  await once(live, 'synced')
  expect(second.list()).toBe(first.list())
})

test.each([
  ['server.py', 'rebuild'],
  ['www/debug.log', 'rebuild'],
  ['www/.env', 'secret files are never synced'],
  ['www/settings.yaml', 'the manifests, a build or `prebuild` may depend on it'],
])('an edit with %s writes nothing: %s', async (file, reason) => {
  const { live, said, start, save } = open()
  await start('a', 'worker1')
  expect(save({ 'www/index.html': 'two', [file]: 'PASSWORD=1' })).toBe(false)
  expect(said).toEqual([expect.stringContaining(reason)])
  expect(live.hasWritten).toBe(false)
})

test('a file that becomes ignored during the watch is not synced', () => {
  const { at, said, save } = open()
  writeFiles(at('.'), { 'Dockerfile.dockerignore': 'www/index.html\n' })
  expect(save({ 'www/index.html': 'private' })).toBe(false)
  expect(said).toEqual([expect.stringContaining('the .dockerignore has changed')])
})

test('a link, a volume, and an image without a running container each need a build', async () => {
  const linked = open()
  symlinkSync('/etc/hostname', linked.at('www/link'))
  expect(linked.accept('www/link')).toBe(false)
  const mounted = open()
  await mounted.start('a', 'worker1', { volumes: ['/app/www'] })
  mounted.save({ 'www/index.html': 'two' })
  await once(mounted.live, 'rebuild')
  const crashed = open()
  crashed.live.follow([], () => Promise.reject(new Error('unexpected')))
  expect(crashed.save({ 'www/index.html': 'two' })).toBe(false)
  expect([linked, mounted, crashed].flatMap(({ said }) => said)).toEqual([
    'Rebuilding instead of syncing www/link: it is a link.',
    'Rebuilding instead of syncing to a: the volume at /app/www hides it.',
    'Rebuilding instead of syncing www/index.html: no container runs this build of web.',
  ])
})

test('sync takes patterns, and names those that match nothing', () => {
  const { plan, save } = open(['./**/*.{html,css}', 'static'])
  expect(plan.warnings).toEqual([expect.stringContaining('that static under sync')])
  expect([save({ 'www/a.css': '' }), save({ 'www/a.js': '' })]).toEqual([true, false])
})

test('a container of another build gets no files', () => {
  const { live, said, save } = open()
  const other = { id: 'a', pod: 'a', node: 'worker1', image: 'web', pinned: 'registry.lab.internal/web:0123' }
  live.follow([other], () => Promise.reject(new Error('unexpected')))
  expect(save({ 'www/index.html': 'two' })).toBe(false)
  expect(said).toEqual([expect.stringContaining('no container runs this build of web')])
})

test('a context that cannot be listed does not count as deleted', () => {
  const { at, said, save } = open()
  rmSync(at('Dockerfile'))
  expect(save({ 'www/index.html': 'two', 'www/new.html': '' })).toBe(false)
  expect(said).toEqual([expect.stringContaining('There is no Dockerfile')])
})

test('a checkout of 1,000 files is one update', async () => {
  const { live, said, start, save } = open()
  const { www } = await start('a', 'worker1')
  save(Object.fromEntries(Array.from({ length: 1000 }, (_, index) => [`www/pages/${index % 10}/${index}`, 'new'])))
  await once(live, 'synced')
  expect(said).toEqual(['Synced 1,000 files to 1 container.'])
  expect(readdirSync(join(www, 'pages'), { recursive: true })).toHaveLength(1010)
})

test('an installation of 50,000 files is left to a build', () => {
  const { at, plan } = open()
  expect(plan.add(Array.from({ length: 50_000 }, (_, index) => at(`node_modules/${index}/index.js`)))).toEqual({})
})
