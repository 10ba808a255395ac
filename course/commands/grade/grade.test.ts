import { existsSync, mkdirSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import type { ServerHttp2Stream } from 'node:http2'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { Sink } from '../../../engine/report/samples/sink.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { refusal, ScriptedServer } from '../../../kube/api/testing/scripted-server.ts'
import { callCommand } from '../../../lab/testing/in-process.ts'
import { writeUniqueInventory } from '../../../lab/testing/own-inventory.ts'
import { parseRubric } from './rubric.ts'
// Loaded here, so that no test spends its time limit on them.
import './lab.ts'
import '../../../lab/program/run-playbook.ts'

const rubric = `name: shop
checks:
- { id: web, points: 2, get: configmap/web, expect: { data.title: Shop }, hint: Set <i>title</i>. }
- { id: disk, points: 0.5, on: all, run: ls }
`
const request = 'GET /api/v1/namespaces/default/configmaps/web'
const ready = { request: 'GET /readyz?verbose=' }
const configMap = (title: string) => ({
  request,
  body: { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'web' }, data: { title } },
})

let folder: string
const at = (name: string) => join(folder, name)
const read = (name: string) => readFileSync(at(name), 'utf8')
function write(name: string, content: string | object): string {
  mkdirSync(dirname(at(name)), { recursive: true })
  writeFileSync(at(name), typeof content === 'string' ? content : JSON.stringify(content))
  return at(name)
}

beforeEach(() => {
  folder = writeFolder()
  write('shop.yaml', rubric)
})

async function grade(...args: string[]) {
  const [stdout, stderr] = [new Sink(), new Sink()]
  const exit = await callCommand('grade', args, { env: {}, stdout, stderr })
  return { exit, stdout: stdout.text, stderr: stderr.text }
}

test('a lab that does not exist is not graded', async () => {
  vi.stubEnv('XDG_STATE_HOME', at('state'))
  const { exit, stdout } = await grade('file-manager', '--yes', '--inventory', (await writeUniqueInventory()).file)
  expect([exit, stdout]).toEqual([
    3,
    expect.stringMatching(/0 of 10 points; 10 not graded \(self-reported\)\nnext: Start it: .*up.*\n$/),
  ])
})

test.each([
  [[], 'There is no rubric'],
  [['file-manager', '--kubeconfig', 'k', '--disturb'], 'exclude each other'],
  [['file-manager', '--namespace', '../a'], 'not a valid namespace name'],
  [['--collect', '.', '--column', 'Grade'], 'requires --roster'],
  [['file-manager', '--submissions', '.', '--out', 'marks'], 'requires --inventory'],
  [['file-manager', '--time-limit', '5'], 'requires --submissions'],
  [['file-manager', '--submissions', '.', '-i', 'single', '--out', 'marks', '--time-limit', '5m'], 'number of minutes'],
  [['file-manager', '--context', 'k'], 'requires --kubeconfig'],
  [['file-manager', '--out', 'a', '--html', 'a'], 'the same file'],
  [['file-manager', '--out', 'package.json'], 'an unrelated file'],
])('refuses %j', async (args, message) => {
  expect(await grade(...args)).toEqual({ exit: 64, stdout: '', stderr: expect.stringContaining(message) })
})

describe('--kubeconfig', () => {
  let server: ScriptedServer
  beforeEach(async () => {
    server = await ScriptedServer.start()
  })
  afterEach(async () => {
    await server.close()
    expect([server.script, server.unexpected]).toEqual([[], []])
  })

  function gradeWith(changes: { cluster?: object; user?: object; context?: object }, ...args: string[]) {
    const { port, ca } = server.endpoint()
    write('ca.crt', ca)
    const cluster = {
      server: `https://127.0.0.1:${port}`,
      'tls-server-name': 'kubernetes',
      'certificate-authority': 'ca.crt',
    }
    const file = write('config', {
      'current-context': 'kind',
      contexts: [{ name: 'kind', context: { cluster: 'c', user: 'u', ...changes.context } }],
      clusters: [{ name: 'c', cluster: { ...cluster, ...changes.cluster } }],
      users: [{ name: 'u', user: changes.user ?? { token: 'hunter2' } }],
    })
    return grade(at('shop.yaml'), '--kubeconfig', file, ...args)
  }

  test('grades objects, and leaves the other forms out', async () => {
    server.script.push(ready, configMap('Shop'))
    expect(await gradeWith({})).toEqual({
      exit: 3,
      stderr: '',
      stdout: `shop, context kind
    2/2  web   ConfigMap default/web exists; data.title is Shop
  -/0.5  disk  not graded: needs a lab: --kubeconfig reads only objects
2 of 2.5 points; 0.5 not graded (self-reported)
`,
    })
  })

  test("warns of the context's namespace, and grades it with --namespace", async () => {
    const context = { namespace: 'ana' }
    server.script.push(ready, configMap('Shop'))
    expect((await gradeWith({ context })).stdout).toMatch(/^warning: web: .*; add --namespace ana$/m)
    server.script.push(ready, { ...configMap('Shop'), request: request.replace('default', 'ana') })
    const { stdout } = await gradeWith({ context }, '--namespace', 'ana')
    expect(stdout).toMatch(/^shop, context kind, namespace ana\n +2\/2 /)
    expect(stdout).not.toContain('warning')
  })

  test('writes three files in which markup stays text, and writes them again', async () => {
    const files = ['--out', at('r.json'), '--html', at('r.html'), '--junit', at('r.xml')]
    for (const student of ['first', '<b>Ana']) {
      server.script.push(ready, configMap('<script>\x1b[2J'))
      const { exit, stdout } = await gradeWith({}, '--student', student, ...files)
      expect([exit, stdout]).toEqual([70, expect.stringContaining('data.title is <script>, expected Shop')])
    }
    expect(JSON.parse(read('r.json'))).toMatchObject({
      selfReported: true,
      student: '<b>Ana',
      total: { earned: 0, possible: 2.5, notGraded: 0.5 },
      checks: [{ outcome: 'failed' }, { outcome: 'not-graded' }],
    })
    expect(read('r.html')).toContain('&lt;b&gt;Ana')
    expect(read('r.xml')).toContain('tests="2" failures="1" skipped="1"')
    for (const text of [read('r.html'), read('r.xml')]) {
      expect(text).toContain('self-reported')
      expect(text).not.toMatch(/<script|<i>|<b>Ana/)
    }
    expect((await grade('--collect', folder)).stdout).toMatch(/"<b>Ana","r.json",".*",,"context \w+",0,2.5,0.5,0,\r\n/)
  })

  test('an API that does not answer, or refuses the user, is not graded', async () => {
    const closed = await gradeWith({ cluster: { server: `https://127.0.0.1:${await findFreePort()}` } })
    server.script.push(ready, { request, status: 401, body: refusal(401, 'Unauthorized') })
    for (const { exit, stdout } of [closed, await gradeWith({})])
      expect([exit, stdout]).toEqual([3, expect.stringContaining('0 of 2.5 points; 2.5 not graded')])
  })

  test('an API that accepts a request and stays silent is not graded', async () => {
    const limit = new AbortController()
    vi.spyOn(AbortSignal, 'timeout').mockReturnValueOnce(limit.signal)
    server.script.push({ ...ready, handler: () => limit.abort() })
    const { exit, stdout } = await gradeWith({})
    expect([exit, stdout]).toEqual([3, expect.stringContaining('does not answer within 20 s')])
  })

  test('a mistake in the last check is reported before the first request', async () => {
    write('shop.yaml', rubric.replace('0.5', '-1'))
    expect(await gradeWith({})).toEqual({ exit: 64, stdout: '', stderr: expect.stringContaining('shop.yaml:4:23') })
  })

  test('an endless response is refused, and not requested again', async () => {
    const instead = (stream: ServerHttp2Stream) => {
      stream.respond({ ':status': 200 })
      new Readable({
        read() {
          this.push(Buffer.alloc(1e6))
        },
      }).pipe(stream)
    }
    server.script.push(ready, { request, handler: instead })
    expect((await gradeWith({})).stdout.replace(/\s+/g, ' ')).toMatch(/web not graded: .* larger than 100 MB/)
  })

  test('starts no program that the file names', async () => {
    const { exit, stderr } = await gradeWith({ user: { exec: { command: 'touch', args: [at('ran')] } } })
    expect([exit, stderr, existsSync(at('ran'))]).toEqual([64, expect.stringContaining('runs no program'), false])
  })

  test.each([
    [{ user: { tokenFile: 'shop.yaml' } }, 'uses tokenFile'],
    [{ user: {} }, 'neither a token nor a client certificate'],
    [{ user: { 'client-certificate': '/dev/zero' } }, 'not a regular file'],
    [{ cluster: { server: 'http://127.0.0.1:1' } }, 'not https'],
  ])('refuses %j', async (changes, cause) => {
    expect(await gradeWith(changes)).toMatchObject({ exit: 64, stderr: expect.stringContaining(cause) })
  })

  test('does not quote a damaged file', async () => {
    const { exit, stderr } = await grade(at('shop.yaml'), '--kubeconfig', write('config', 'token: "hunter2\n: ['))
    expect([exit, stderr.includes('hunter2')]).toEqual([64, false])
  })
})

describe('--collect', () => {
  const { sha256 } = parseRubric('shop.yaml', rubric)
  const time = '2026-03-01T10:00:00.000Z'
  const resultOf = (student: string, outcome = 'passed', other: object = {}) => ({
    format: 'andamio-result/1',
    student,
    rubric: { name: 'shop', sha256, ...other },
    time,
    checks: [
      { id: 'web', points: 2, outcome },
      { id: 'disk', points: 0.5, outcome: 'not-graded' },
    ],
  })

  test('has a row for every result, with names as text', async () => {
    write('in/a/result.json', resultOf('Muñoz, "Ana"'))
    write('in/b/result.json', resultOf('muñoz, "ana"', 'failed'))
    write('in/c.json', resultOf('\t=1+1', 'not-graded'))
    write('in/d.json', resultOf('Zoe', 'passed', { sha256: 'edited' }))
    write('in/e.json', resultOf('Zubin', 'passed', { name: 'blog', sha256: 'other' }))
    const { exit, stdout, stderr } = await grade('--collect', at('in'))
    expect(stdout.replaceAll(`"${time}"`, 'TIME').split('\r\n')).toEqual([
      '\uFEFF"student","file","time","note","lab","self-reported points","possible","not graded","web","disk"',
      `"'=1+1","c.json",TIME,,,,2.5,2.5,,`,
      '"Muñoz, ""Ana""","a/result.json",TIME,"2 results of this student",,2,2.5,0.5,2,',
      '"muñoz, ""ana""","b/result.json",TIME,"2 results of this student",,0,2.5,0.5,0,',
      '"Zoe","d.json",TIME,"another version of the rubric shop",,,,,,',
      '"Zubin","e.json",TIME,"another rubric: blog",,,,,,',
      '',
    ])
    expect([exit, stderr]).toEqual([
      3,
      expect.stringMatching(/d\.json.*\n.*e\.json.*\n3 self-reported results; 2 files/),
    ])
  })

  test('a given rubric counts, even if most results have another', async () => {
    for (const name of ['a', 'b']) write(`in/${name}.json`, resultOf(name, 'passed', { sha256: 'edited' }))
    write('in/c.json', resultOf('c'))
    expect((await grade(at('shop.yaml'), '--collect', at('in'))).stderr).toContain('1 self-reported result; 2 files')
  })

  test('names the files that it cannot read', async () => {
    write('in/good.json', `\uFEFF${JSON.stringify(resultOf('Ana'))}`)
    write('in/cut.json', JSON.stringify(resultOf('Bo')).slice(0, 80))
    truncateSync(write('in/huge.json', ''), 500e6)
    symlinkSync(at('in'), at('in/loop'))
    write('in/package.json', {})
    write('in/work.zip', '')
    expect((await grade('--collect', at('in'))).stderr.split('\n')).toEqual([
      '  cut.json: the result is damaged',
      '  huge.json: it has 500 MB; the limit is 1 MB',
      '  loop: it is a symbolic link',
      '  package.json: it does not have the format andamio-result/1',
      '  work.zip: it is an archive; unpack it',
      '1 self-reported result; 5 files left out',
      '',
    ])
  })

  test('names a submission without a result, but not the project beside one', async () => {
    write('in/ana/result.json', resultOf('Ana'))
    write('in/ana/shop/package.json', {})
    write('in/bo/result.html', '')
    const { exit, stderr } = await grade('--collect', at('in'))
    expect([exit, stderr]).toEqual([3, '  bo: there is no JSON result file\n1 self-reported result; 1 file left out\n'])
  })

  test('a roster in the folder is no submission, and is never overwritten', async () => {
    write('in/ana.json', resultOf('Ana'))
    const roster = write('in/roster.csv', '\uFEFF"Name"\nAna\nBo\n')
    const collect = (out: string) => grade('--collect', at('in'), '--roster', roster, '--out', at(out))
    const stderr = `  Bo: no submission\n1 self-reported result in ${at('in/class.csv')}; 1 student without points\n`
    for (const _ of ['first', 'again']) expect(await collect('in/class.csv')).toEqual({ exit: 3, stdout: '', stderr })
    expect(await collect('in/roster.csv')).toMatchObject({ exit: 64, stderr: expect.stringContaining('overwrite') })
  })

  test('joins 300 results, also a second time, and keeps the CSV if there are none', async () => {
    for (let i = 0; i < 300; i++) write(`in/${i}/result.json`, resultOf(`Íñigo ${i}`))
    const collect = async (name: string) => (await grade('--collect', at(name), '--out', at('in/class.csv'))).exit
    expect([await collect('in'), await collect('in'), await collect('nowhere')]).toEqual([0, 0, 64])
    expect(new Set(read('in/class.csv').match(/^"Íñigo \d+"(?=.*,2,2.5,0.5,2,\r$)/gm)).size).toBe(300)
  })
})
