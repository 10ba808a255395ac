/** `up --watch` writes the files of `sync` into the containers on two nodes, and the lab stays true to its sources. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { write, writeFiles } from '../../engine/testing/files.ts'
import {
  addressOf,
  ask,
  fileServer,
  manifestsOf,
  pythonDockerfile,
  type Watcher,
  watchApp,
} from '../support/apps/watch.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { until } from '../support/until.ts'

const lab = useNewLab({ name: 'small' })
const folder = join(lab.folder, 'blog')
const [nodes, port] = [['cp', 'worker1'], 30143]
const apps = { blog: { folder: 'blog', sync: 'blog/public' } }
let watcher: Watcher | undefined

const save = (file: string, content: string) => write(join(folder, file), content)
const answers = (path: string) => Promise.all(nodes.map(async node => ask(await addressOf(lab, node), port, path)))
const awaitAnswers = (path: string, body: string) =>
  until(`${path} is ${body}`, 40, async () => (await answers(path)).every(answer => answer === body))
const listPods = () => lab.kubectl('get pods -l app=blog -o name')

async function watch(...flags: readonly string[]): Promise<Watcher> {
  if (watcher) return watcher
  watcher = watchApp(lab, 'blog', text => say(text.trimEnd()), flags)
  await watcher.prints(/Watching for changes/, 240)
  return watcher
}

async function stop(signal: NodeJS.Signals): Promise<number | null | undefined> {
  const exit = await watcher?.stop(signal)
  watcher = undefined
  return exit
}

beforeAll(async () => {
  rmSync(folder, { recursive: true, force: true })
  writeFiles(folder, {
    Dockerfile: pythonDockerfile,
    '.dockerignore': '**/*.log\n',
    'server.py': fileServer('first'),
    'public/index.html': 'one',
    'public/old.html': 'old',
    'k8s/blog.yaml': manifestsOf('blog', 'blog:1', port, nodes),
  })
  await lab.extend({ apps })
  await lab.succeed('up', '--yes')
}, firstUp)

afterAll(async () => {
  await stop('SIGKILL')
  await lab.rewrite()
  if (process.env.KEEP_LAB) await lab.succeed('up', '--yes')
})

test('an edit reaches all replicas without new pods, with the verdict and without old logs', async () => {
  const { prints, output } = await watch()
  const pods = await listPods()
  save('public/index.html', 'two')
  await prints(/Synced blog\/public\/index.html to 2 containers in [\d.]+ s\./)
  expect(await answers('/index.html')).toEqual(['two', 'two'])
  await prints(/The app blog works\./)

  writeFiles(folder, { 'public/new/page.html': 'new', 'public/debug.log': 'ignored' })
  rmSync(join(folder, 'public/old.html'))
  await prints(/Synced 2 files to 2 containers/)
  expect(await answers('/new/page.html')).toEqual(['new', 'new'])
  for (const path of ['/old.html', '/debug.log']) expect((await answers(path)).join()).toMatch(/^No such.*No such/)
  const attributes = await lab.kubectl("exec deployment/blog -- stat -c '%U %a' public/index.html public/new/page.html")
  expect(attributes.trim()).toBe('nobody 644\nnobody 644')
  expect(await listPods()).toBe(pods)
  expect(output()).not.toMatch(/has changed|serving first/)
})

test('a container that restarts gets the current files, and the plan reports the difference', async () => {
  const { prints } = await watch()
  save('public/index.html', 'three')
  await prints(/Synced/)
  await ask(await addressOf(lab, 'worker1'), port, '/exit')
  await prints(/Synced the earlier edits to blog-/)
  await awaitAnswers('/index.html', 'three')
  expect(changedIds(await lab.run('up', '--app', 'blog', '--check')).join()).toContain('image')
})

test('any other file is rebuilt, and the watch ends with an image that has what was synced', async () => {
  const { prints } = await watch()
  save('server.py', fileServer('second'))
  await prints(/Deployed blog\/server.py in/)
  await awaitAnswers('/', 'second')
  await prints(/\[blog-\S+\] serving second/)
  save('public/index.html', 'four')
  await prints(/Synced/)
  expect(await stop('SIGINT')).toBe(130)
  expect((await lab.run('up', '--app', 'blog', '--check')).exit).toBe(0)
  await awaitAnswers('/index.html', 'four')
})

test('a pod that ignores SIGTERM, and must end before the next starts, does not use its grace period', async () => {
  const manifests = manifestsOf('blog', 'blog:1', port, nodes)
    .replace('  replicas:', '  strategy: { type: Recreate }\n  replicas:')
    .replace('      containers:', '      terminationGracePeriodSeconds: 120\n      containers:')
  const { prints } = await watch()
  save('k8s/blog.yaml', manifests)
  await prints(/Deployed blog\/k8s\/blog.yaml in/, 60)
  save('k8s/blog.yaml', manifests.replace(/.*terminationGrace.*\n/, ''))
  await prints(/Deployed blog\/k8s\/blog.yaml in/, 60)
})

test('after a watch was killed and its edit undone, up gives the containers the files of their image', async () => {
  const { prints } = await watch()
  save('public/draft.html', 'draft')
  await prints(/Synced/)
  await stop('SIGKILL')
  rmSync(join(folder, 'public/draft.html'))
  await lab.extend({ apps: { blog: 'blog' } })
  const expected = nodes.map(node => `${node} synced-files blog`)
  expect(changedIds(await lab.run('drift'))).toEqual(expected)
  expect(changedIds(await lab.succeed('up', '--app', 'blog'))).toEqual(expected)
  expect((await answers('/draft.html')).join()).toMatch(/^No such.*No such/)
})

test('a lost node does not end the watch', async () => {
  await lab.extend({ apps })
  const { prints } = await watch('--verbose')
  await prints(/serving second/)
  await lab.killHost('worker1')
  save('public/index.html', 'five')
  await prints(/Synced \S+ to 1 container in .* no answer from worker1/)
  expect(await ask(await addressOf(lab, 'cp'), port, '/index.html')).toBe('five')
})
