import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { apps } from '../../engine/inventory/apps.ts'
import { type Files, manifest, writeProject } from '../apps/testing/project.ts'
import { runInProcess } from '../testing/in-process.ts'

const guide = readFileSync(new URL('../../docs/guides/apps.md', import.meta.url), 'utf8')
const example: Files = Object.fromEntries(
  [...guide.matchAll(/^`(guestbook\/\S+)`:\n\n```\w+\n(.+?)^```$/gms)].map(([, path, text]) => [path, text]),
)
const [tested = '', oneLine = '', ...entries] = guide.match(/^apps:[^`]+/gm) ?? []
const hosts = `lab: own
provider: local
hosts:
  one: { groups: [control-plane, cluster, workers, storage, registry], memory: 3G, cpus: 1 }
`

async function check(folder: string, args: readonly string[] = [], playbook = 'up') {
  const homes = Object.fromEntries(
    ['STATE', 'CONFIG', 'CACHE'].map(name => [`XDG_${name}_HOME`, join(folder, '..', name)]),
  )
  const { exit, stdout, stderr } = await runInProcess(
    playbook,
    ['-i', join(folder, 'lab.yaml'), '--check', '-v', ...args],
    homes,
  )
  return { exit, output: (stdout + stderr).replaceAll(`${folder}/`, '').replace(/\s+/g, ' ') }
}
const project = (entry: string, files: Files = {}) => writeProject({ ...example, 'lab.yaml': hosts + entry, ...files })
const service = (name: string, nodePort: number) =>
  manifest('Service', name, { spec: { type: 'NodePort', ports: [{ port: 80, nodePort }] } })

it('plans the example, and says what the guide shows', async () => {
  const { exit, output } = await check(project(oneLine), ['--diff'])
  expect(output).toContain(/^App guestbook[^`]+/m.exec(guide)?.[0].replace(/\s+/g, ' '))
  expect(output).toContain('base-python-3-13-slim')
  expect(output).toMatch(/image: registry\.lab\.internal\/guestbook:[0-9a-f]{16}/)
  expect(exit).toBe(2)
})

it("names the test's commands in the plan, and runs none", async () => {
  const folder = project(`${tested}      - { run: 'touch ran; mysql -phunter2' }\n`)
  const { exit, output } = await check(folder)
  expect(output).toContain('its test sends POST /ada on service/guestbook its test runs on this machine: curl -fs')
  expect(output).toContain('touch ran; mysql -p***')
  expect([exit, existsSync(join(folder, 'guestbook/ran'))]).toEqual([2, false])
})

it.each([
  ['{ http: service/gestbook }', /service\/gestbook, which the app does not have.*did you mean service\/guestbook/],
  ['{ http: ingress/guestbook }', /ingress\/guestbook, which the app does not have/],
  ['{ http: service/guestbook, port: 80 }', /the port 80 that service\/guestbook does not have.*8080/],
  ['{ http: service/guestbook, namespace: shop }', /another namespace/],
  ['{ run: ls, in: deployment/guestbook, container: web }', /the container web/],
  ['{ run: ls, on: workers }', /a test cannot run on hosts place lab.yaml:5:65/],
  ['{ run: ls, disturbs: true }', /cannot stop things/],
  ['{ verify: S1-A1 }', /either `http` or `run`/],
  ['curl localhost', /either `http` or `run`/],
  ['{ http: service/guestbook, body: ada }', /a GET sends no body/],
  ['{ http: service/guestbook, expect: { body: { contain: a } } }', /did you mean contains/],
])('refuses the check %s in the plan', async (text, message) => {
  const result = await check(project(`apps: { guestbook: { folder: ./guestbook, test: [${text}] } }`))
  expect(result).toEqual({ exit: 64, output: expect.stringMatching(message) })
})

it('accepts the entries of the guide', () => {
  expect(entries.map(text => Object.keys(apps.parse(parse(text).apps)))).toEqual([
    ['shop', 'vote', 'cache'],
    ['practica'],
    ['tally'],
    ['shop'],
    ['shop', 'cert-manager', 'keda'],
  ])
})

it('reports all mistakes and port clashes before any play, and lets the probe give way', async () => {
  const folder = project('apps: { guestbook: ./guestbook, other: ./other, gone: ./gone }', {
    'guestbook/Dockerfile': 'FORM python',
    'other/broken.yaml': 'apiVersion: v1\nkind: [',
    'other/services.yaml': service('clash', 30501) + service('popular', 30080),
  })
  const { exit, output } = await check(folder)
  for (const part of ['4 mistakes', 'Dockerfile:1', 'broken.yaml:', '30501', 'no folder gone'])
    expect(output).toContain(part)
  expect(output).not.toMatch(/30080|mirror/)
  expect(exit).toBe(64)
  expect((await check(folder, [], 'down')).exit).toBe(0)
})

it('refuses memory requests that no worker can meet', async () => {
  const file = 'guestbook/k8s/guestbook.yaml'
  const large = example[file]?.replace(/readinessProbe.*/, 'resources: { requests: { memory: 4Gi } }') ?? ''
  expect(await check(project(oneLine, { [file]: large }))).toEqual({
    exit: 64,
    output: expect.stringContaining('1 x 4.0 GiB'),
  })
})

it.each([
  ['apps: [./guestbook]', [], 'expected applications'],
  ['apps: { a: { manifest: ./k8s } }', [], 'did you mean manifests'],
  ['apps: { My_App: . }', [], 'not a valid name'],
  ['apps: { search: . }', [], 'search-app'],
  ['apps: { a: { folder: ., values: {} } }', [], 'only for a chart'],
  ['apps: { a: { folder: ., images: { b: { context: ., args: { V: 3.10 } } } } }', [], 'in quotes'],
  ['apps: { a: { folder: ., requires: [volume] } }', [], 'did you mean volumes'],
  [oneLine, ['--app', 'guestbok'], 'did you mean guestbook'],
  [oneLine, ['--app', 'guestbok', '--watch'], 'did you mean guestbook'],
  [oneLine, ['--watch'], 'requires --app'],
])('refuses %s %j', async (entry, args, message) => {
  expect(await check(project(entry), args)).toEqual({ exit: 64, output: expect.stringContaining(message) })
})
