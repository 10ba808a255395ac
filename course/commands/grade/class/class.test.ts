// `init` is the real command. Those that need a lab are a strict double.

import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parse as parseCsv } from 'csv-parse/sync'
import { beforeEach, expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import type { Event, Failure, Notice } from '../../../../engine/report/events.ts'
import { stateFolder } from '../../../../engine/state/folders.ts'
import { type Files, write, writeFiles } from '../../../../engine/testing/files.ts'
import { needs } from '../../../../engine/testing/needs.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { deployment, textOf } from '../../../../kube/manifest/testing/objects.ts'
import { manifest, pod } from '../../../../lab/apps/testing/project.ts'
import { listKeys, writeLabRecord } from '../../../../lab/identity/record.ts'
import { loadRoster } from '../roster.ts'
import { parseRubric } from '../rubric.ts'
import { type ClassOptions, gradeClass } from './class.ts'
import { type CommandOptions, type CommandOutcome, type RunCommand, runCommand } from './commands.ts'
import { markAll } from './grader.ts'

const rubric = parseRubric('shop.yaml', 'name: shop\nchecks: [{ id: web, points: 2, get: configmap/web }]')
const web = 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: web }\n'
const done: CommandOutcome = { exit: 0, stderr: '', events: [], failures: [] }
const failing = (failure: Omit<Failure, 'message'> & { message?: string }) => () => ({
  ...done,
  exit: 70,
  failures: [{ message: 'It failed', ...failure }],
})
const showing = (data: Notice['data']) => () => ({
  ...done,
  events: [{ cluster: 'present' }, data].map(data => ({ type: 'notice', text: 'a line', data }) as Event),
})

type Answers = Readonly<
  Record<string, (call: CommandOptions, inventory: object) => CommandOutcome | Promise<CommandOutcome>>
>

let folder: string
let commands: string[]
const at = (...path: string[]) => join(folder, ...path)

function createLab(name: string): void {
  expect(listKeys()).not.toContain(name)
  mkdirSync(stateFolder(name), { recursive: true })
  writeLabRecord(stateFolder(name), { provider: 'local' })
}

beforeEach(() => {
  folder = writeFolder()
  vi.stubEnv('XDG_STATE_HOME', at('state'))
  createLab('single')
})

const answerWith =
  (answers: Answers): RunCommand =>
  async (args, call) => {
    const [command = ''] = args
    if (command === 'init') return runCommand(args, call)
    if (args.includes('--check')) return done
    commands.push(command)
    const after = (flag: string) => args[args.indexOf(flag) + 1] as string
    const inventory = parse(readFileSync(after('--inventory'), 'utf8'))
    if (command === 'up') createLab(inventory.lab)
    if (answers[command]) return answers[command](call, inventory)
    if (command === 'grade') write(after('--out'), JSON.stringify({ checks: markAll(rubric, 'passed', '') }))
    else if (command === 'down') rmSync(stateFolder(inventory.lab), { recursive: true })
    else expect(command).toBe('up')
    return done
  }

/** Returns student, points and note of each row. */
async function grade(files: Files, answers: Answers = {}, options: Partial<ClassOptions> = {}) {
  commands = []
  writeFiles(at('in'), files)
  await gradeClass({
    rubric,
    submissions: at('in'),
    inventory: 'single',
    out: at('marks'),
    gradeArgs: [],
    limitSeconds: 100,
    signal: new AbortController().signal,
    run: answerWith(answers),
    progress: () => undefined,
    ...options,
  })
  expect(listKeys(), 'labs').toEqual(['single'])
  const rows = parseCsv<Record<string, string>>(readFileSync(at('marks/class.csv')), { bom: true, columns: true })
  return rows.map(({ student, points, note }) => [student, points, note])
}

const ana = { 'ana/web.yaml': web }

test("a lab has the teacher's hosts, no sample application, and no login", async () => {
  const up = vi.fn<Answers[string]>(() => done)
  expect(await grade({ ...ana, 'ben/README.md': '' }, { up })).toEqual([
    ['ana', '2', ''],
    ['ben', '0', expect.stringContaining('has no manifests')],
  ])
  expect(commands).toEqual(['up', 'grade', 'down'])
  const [call, inventory] = up.mock.calls[0] ?? []
  expect(inventory).toMatchObject({ lab: expect.stringMatching(/^grade-/), hosts: { cp: {} }, apps: { app: {} } })
  expect(inventory).not.toHaveProperty('vars.file-manager')
  expect(call?.env).toMatchObject({ ANDAMIO_UNTRUSTED_BUILDS: '1', DOCKER_CONFIG: expect.stringContaining('.work') })
  const [, own = '', ...rest] = readdirSync(at('marks'))
  expect(rest).toEqual([expect.stringMatching(/^ben-/), 'class.csv'])
  expect(readdirSync(at('marks', own))).toEqual(['log.txt', 'result.html', 'result.json'])
})

test('no npm file, inventory or role of a submission runs', async () => {
  const marker = `#!/usr/bin/env node\nrequire('node:fs').writeFileSync(${JSON.stringify(at('MARKER'))}, '')`
  const files = {
    'ana/k8s/web.yaml': web,
    'ana/marker.cjs': marker,
    'ana/node_modules/.bin/andamio': marker,
    'ana/package.json': '{ "name": "a", "bin": { "andamio": "marker.cjs" } }',
    'ana/.npmrc': 'node-options=--require ./marker.cjs',
    'ana/andamio.yaml': 'default: true\nroles: [./marker.cjs]',
  }
  const up = vi.fn<Answers[string]>(() => done)
  expect(await grade(files, { up })).toEqual([['ana', '2', 'its andamio.yaml was not used']])
  expect(up.mock.calls[0]?.[1]).not.toHaveProperty('roles')
  expect(existsSync(at('MARKER'))).toBe(false)
})

const canRenderCompose = needs('root', 'docker-compose', 'slirp4netns')

test.runIf(canRenderCompose)("a Compose file gets no file or variable of the teacher's", async () => {
  vi.stubEnv('SHELL_MARKER', 'from-shell')
  vi.stubEnv('HTTPS_PROXY', 'http://teacher:from-shell@proxy.invalid')
  write(at('marker.env'), 'SHELL_MARKER=from-file')
  const compose = (fields: string) => `services: { web: { image: web, ${fields} } }`
  const files = {
    'ana/compose.yaml': compose(`env_file: "${at('marker.env')}"`),
    'ben/compose.yaml': compose(`working_dir: /unset/unset, volumes: ["${at('marker.env')}:/data:ro"]`),
    'cy/compose.yaml': compose(`working_dir: /unset/unset, volumes: ["${at('marker.env')}:/data"]`),
    'eva/compose.yaml': compose(`working_dir: "/\${SHELL_MARKER:-unset}/\${HTTPS_PROXY:-unset}"`),
    'eva/.env': `COMPOSE_ENV_FILES=${at('marker.env')}`,
  }
  function up({ cwd }: CommandOptions): CommandOutcome {
    const manifest = readFileSync(join(cwd, 'shop/k8s/web.yaml'), 'utf8')
    expect(manifest).toContain('workingDir: /unset/unset')
    expect(manifest).not.toMatch(/volumeMounts|from-file/)
    return done
  }
  expect(await grade(files, { up })).toEqual([
    ['ana', '', expect.stringContaining('not a plain path inside')],
    ['ben', '2', expect.stringContaining('/data is not mounted')],
    ['cy', '2', expect.stringContaining('/data is not mounted')],
    ['eva', '2', ''],
  ])
  expect(readdirSync(at('in/eva'))).not.toContain('k8s')
})

test('two students with one name, and a name that is a formula, get a row each', async () => {
  const files = Object.fromEntries(['Ana_1', 'Ana_2', '=1+1_3'].map(name => [`${name}_assignsubmission_file/a`, '']))
  const withWork = { ...files, 'Ana_2_assignsubmission_file/web.yaml': web }
  const brief = (rows: readonly unknown[][]) => rows.map(([student, points]) => `${student}: ${points}`)
  expect(brief(await grade(withWork))).toEqual(["'=1+1 (3): 0", 'Ana (1): 0', 'Ana (2): 2'])
  write(at('roster.csv'), 'Identifier,Full name\nParticipant 2,Ana\nParticipant 1,Ana\nParticipant 4,Ben\n')
  const roster = await loadRoster(at('roster.csv'))
  expect(brief(await grade({}, {}, { roster }))).toEqual(['Ana: 2', 'Ana: 0', ': ', "'=1+1: 0"])
})

test('labs that cost money need consent', async () => {
  const text = 'This lab costs 0.10 USD an hour'
  const price: Event = { type: 'notice', at: '', level: 'info', text, data: { usdPerHourAtMost: 0.1 } }
  const run: RunCommand = async (args, call) =>
    args.includes('--check') ? { ...done, events: [price] } : answerWith({})(args, call)
  const failure = { code: 'cannot-ask', cause: expect.stringContaining('0.10 USD') }
  await expect(grade(ana, {}, { run })).rejects.toMatchObject({ failure })
  expect(commands).not.toContain('up')
  await grade(ana, {}, { run, yes: true })
  expect(commands).toContain('up')
})

const build = { code: 'image-build-failed', place: 'shop/Dockerfile:2' }
const scratchBuild = { ...build, place: 'buildah bud --tag localhost/andamio-build/app-web:1' }
const unready = { code: 'wait-timeout', message: 'Timed out after 600 s waiting for app to be ready' }

test.each<[string, string, Answers]>([
  ['a failing build', '0', { up: failing({ ...build, stderr: ['syntax error'] }) }],
  ['one without a base', '0', { up: failing({ ...scratchBuild, stderr: ['building at STEP "RUN /web": 1'] }) }],
  ['a build without a network', '', { up: failing({ ...build, stderr: ['Temporary failure in name resolution'] }) }],
  ['a build on a full disk', '', { up: failing({ ...build, stderr: ['No space left on device'] }) }],
  ["a failing build of the lab's own", '', { up: failing({ ...build, place: '/images/probe/Dockerfile:2' }) }],
  ['a flag that buildah lacks', '', { up: failing({ ...build, stderr: ['COPY only supports the --chmod flag'] }) }],
  ['a slow pull', '', { up: failing({ ...unready, cause: 'pod web: ContainerCreating' }), status: showing({}) }],
  ['a host that does not boot', '', { up: failing({ code: 'host-did-not-boot' }) }],
  ['an unready pod', '2', { up: failing(unready), status: showing({ namespace: 'default' }) }],
  ['an unready pod on a broken node', '', { up: failing(unready), status: showing({ node: { ready: false } }) }],
  [
    'an unready pod without a registry',
    '',
    { up: failing({ ...unready, cause: 'ImagePullBackOff' }), status: showing({}) },
  ],
  ['a lab that is lost after up', '', { grade: failing({ code: 'unreachable' }) }],
])('%s gives the points "%s"', async (_, points, answers) => {
  expect(await grade(ana, answers)).toEqual([['ana', points, expect.stringMatching(/failed|Timed out/)]])
})

test('a failure after a guess is not graded, and names the guess', async () => {
  const apart = { 'ana/k8s/pod.yaml': pod('web'), 'ana/docker/web/Dockerfile': 'FROM scratch\nCOPY serve.py .' }
  expect(await grade(apart, { up: failing({ ...build, code: 'image-folder' }) })).toEqual([
    ['ana', '', expect.stringContaining('the context shop/docker/web is a guess')],
  ])
})

test('a drafted broker reaches up, and excuses no failure', async () => {
  const named = (name: string, args: readonly string[], port: number) =>
    textOf([deployment(name, { container: { args } })]) +
    manifest('Service', name, {
      spec: { type: 'NodePort', selector: { app: name }, ports: [{ port, nodePort: port }] },
    })
  const files = {
    'ana/hub.yaml': named('hub', [], 32002),
    'ana/server.yaml': named('server', ['10.96.7.7', '32002', '54.1.2.3', '32001'], 32001),
  }
  const up = vi.fn<Answers[string]>(failing({ code: 'manifest-invalid', place: 'shop/hub.yaml:1' }))
  expect(await grade(files, { up })).toEqual([['ana', '0', expect.any(String)]])
  expect(up.mock.calls[0]?.[1]).toMatchObject({ apps: { app: { broker: 'hub' } } })
})

test('the note names each replacement, and only a guessed one excuses a failure', async () => {
  const mounting = (server: string) =>
    manifest('Pod', 'a', {
      spec: { containers: [{ image: 'nginx' }], volumes: [{ name: 'a', nfs: { server, path: '/a' } }] },
    })
  const up = vi.fn<Answers[string]>(failing({ code: 'manifest-invalid', place: 'shop/a.yaml:1' }))
  expect(
    await grade({ 'ana/a.yaml': mounting('172.31.0.5'), 'ben/a.yaml': mounting('nas.example.org') }, { up }),
  ).toEqual([
    ['ana', '0', expect.stringMatching(/; 172.31.0.5 was replaced by storage$/)],
    [
      'ben',
      '',
      expect.stringMatching(/storage for nas.example.org is a guess; nas.example.org was replaced by storage$/),
    ],
  ])
  expect(up.mock.calls[0]?.[1]).toMatchObject({ apps: { app: { replace: { '172.31.0.5': 'storage' } } } })
})

test('a check that fails costs no points if init has chosen among alternatives', async () => {
  function fail({ cwd }: CommandOptions): CommandOutcome {
    write(join(cwd, '../result.json'), JSON.stringify({ checks: markAll(rubric, 'failed', '') }))
    return done
  }
  const files = { ...ana, 'ben/a/web.yaml': web, 'ben/b/web.yaml': `${web}data: { a: b }` }
  expect(await grade(files, { grade: fail })).toEqual([
    ['ana', '0', ''],
    ['ben', '', 'init did not choose manifests: shop/b'],
  ])
  await grade({})
  expect(commands, 'commands of a second run').toEqual([])
})

test('after a doubt, a failed request is not graded, but a missing object costs its points', async () => {
  const checks = '[{ id: web, points: 2, get: cm/web }, { id: page, points: 1, http: service/web }]'
  const mixed = parseRubric('shop.yaml', `name: shop\nchecks: ${checks}`)
  function fail({ cwd }: CommandOptions): CommandOutcome {
    write(join(cwd, '../result.json'), JSON.stringify({ checks: markAll(mixed, 'failed', '') }))
    return done
  }
  await grade({ ...ana, 'ana/Dockerfile': 'FROM scratch' }, { grade: fail }, { rubric: mixed })
  expect(readFileSync(at('marks/class.csv'), 'utf8')).toMatch(/init found no image.*,0,3,1,0,\r\n$/)
})

test('a submission past its time limit is not graded, and its lab is removed', async () => {
  const deadline = new AbortController()
  vi.spyOn(AbortSignal, 'timeout').mockReturnValue(deadline.signal)
  async function up({ signal }: CommandOptions): Promise<CommandOutcome> {
    await Promise.all([once(signal as AbortSignal, 'abort'), deadline.abort()])
    return done
  }
  expect(await grade(ana, { up })).toEqual([['ana', '', 'up ran past the --time-limit of 1 min 40 s']])
})

test('the next run grades what was interrupted or has changed', async () => {
  const stop = new AbortController()
  function up(): CommandOutcome {
    if (commands.includes('down')) stop.abort()
    return done
  }
  expect(await grade({ ...ana, 'ben/web.yaml': web, 'eva.yaml': web }, { up }, { signal: stop.signal })).toEqual([
    ['ana', '2', ''],
    ['ben', '', 'interrupted'],
    ['eva', '', 'not graded yet'],
  ])
  const countLabs = () => commands.filter(command => command === 'up').length
  expect((await grade({})).map(([, points]) => points)).toEqual(['2', '2', '2'])
  expect(countLabs()).toBe(2)
  await grade({ 'ana/web.yaml': `${web}data: {}` })
  expect(countLabs()).toBe(1)
  await grade({}, {}, { rubric: { ...rubric, scoring: 'other' } })
  expect(countLabs()).toBe(3)
})

test('a lab that cannot be removed ends the run, and the next one removes it first', async () => {
  const down = failing({ code: 'host-would-not-end' })
  await expect(grade({ ...ana, 'ben/web.yaml': web }, { down })).rejects.toThrow('could not be removed')
  await grade({})
  expect(commands).toEqual(['down', 'up', 'grade', 'down'])
})

test.each([
  'provider: static',
  'provider: docker',
  'apps: { solution: . }',
  'protect: true',
  'vars: { upstream: { proxy: { passwordFile: a } } }',
])('refuses an inventory with %s', async line => {
  write(at('lab.yaml'), `hosts: {}\n${line}`)
  await expect(grade(ana, {}, { inventory: at('lab.yaml') })).rejects.toThrow('cannot be graded on this inventory')
})

test('refuses a folder without submissions, and a folder for the marks that has other files', async () => {
  await expect(grade({ 'README.md': '' })).rejects.toThrow('has no submissions')
  await expect(grade(ana, {}, { out: at('in') })).rejects.toThrow('not a folder of earlier marks')
})

test('an archive that was not unpacked may be the work, so there is no 0', async () => {
  expect(await grade({ 'ana/notes.yaml': 'a: 1', 'ana/work.rar': '' })).toEqual([
    ['ana', '', expect.stringContaining('work.rar')],
  ])
})

test('stops when two labs fail in the same way', async () => {
  const up = failing({ code: 'no-room' })
  await expect(grade({ ...ana, 'ben.yaml': web, 'eva.yaml': web }, { up })).rejects.toThrow('Two labs in a row')
  expect(commands).toEqual(['up', 'down', 'up', 'down'])
})

test('another inventory grades again, an edited table is kept, and another task is refused', async () => {
  await grade(ana)
  write(at('marks/class.csv'), 'by hand')
  await grade({}, {}, { inventory: 'local' })
  expect(commands).toContain('up')
  const edited = readdirSync(at('marks')).filter(name => name.startsWith('class-edited'))
  expect(edited.map(name => readFileSync(at('marks', name), 'utf8'))).toEqual(['by hand'])
  await expect(grade({}, {}, { rubric: { ...rubric, name: 'next' } })).rejects.toThrow(
    'has the marks of the rubric shop',
  )
})
