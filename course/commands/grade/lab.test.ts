import { existsSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { serve } from '../../../engine/connection/testing/http.ts'
import { connectLocal } from '../../../engine/connection/testing/local.ts'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, CheckFailed } from '../../../engine/play/steps/checks.ts'
import { labOf, runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { present } from '../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { ObjectRef } from '../../../kube/api/objects.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import * as podData from '../../../lab/steps/storage/pod-data.ts'
import { gradeLab } from './lab.ts'
import { parseRubric } from './rubric.ts'

suiteNeeds('linux', 'root')

interface Setup {
  readonly yes?: boolean
  readonly disturb?: boolean
  readonly worker?: Found
  /** The `spec` of objects, by name. */
  readonly specs?: Readonly<Record<string, object>>
  readonly checks?: readonly Check[]
  readonly disruptive?: readonly Check[]
  prepare?(run: Run): void
}

/** Grades a lab whose hosts are this machine. Returns `outcome: saw` of each check, and what was printed. */
async function grade(checks: readonly string[], setup: Setup = {}) {
  const { yes = true, disturb = false, worker = runningOnLocalhost, specs = {} } = setup
  const system = {
    name: 'shop',
    vars: {},
    use: () => ({ disturbs: 'This stops a worker.' }),
    checks: () => setup.checks ?? [],
    disruptiveChecks: () => setup.disruptive ?? [],
  }
  const printed: string[] = []
  const run = createRun({
    options: { yes },
    lab: labOf(['cp', 'w1'], { cluster: ['cp', 'w1'], workers: ['w1'] }),
    provider: strictProvider({ cp: runningOnLocalhost, w1: worker }),
    connect: async host => connectLocal(host, { env: { NAME: host } }),
    known: { [systemsFact]: [system] },
    emit: event => event.type === 'notice' && printed.push(event.text),
  })
  onTestFinished(() => run.close())
  const reader = {
    readiness: async () => ({ ready: true, failing: [] }),
    get: async ({ apiVersion, kind, name }: ObjectRef) =>
      specs[name] && { apiVersion, kind, metadata: { name }, spec: specs[name] },
  }
  vi.spyOn(run.hosts, 'api').mockResolvedValue(present({ reader }) as never)
  await run.hosts.find()
  setup.prepare?.(run)
  const rubric = `name: a\nchecks:\n${checks.map((check, i) => `- { id: c${i}, points: 1, ${check} }`).join('\n')}`
  const marks: string[] = []
  const steps = gradeLab(parseRubric('r.yaml', rubric), disturb, graded => {
    marks.push(...graded.marks.map(({ outcome, saw }) => `${outcome}: ${saw}`))
  })
  for (const step of steps) await step.perform(run)
  return { marks, printed }
}

test('a command must pass on every host, and its output is not in the result', async () => {
  const { marks } = await grade([
    'on: all, run: echo hunter2, expect: { output: hunter2 }',
    'on: all, run: test $NAME = cp',
    'on: workers, run: exit 3, expect: { status: 3 }',
    'on: cp, run: echo hunter2, expect: { output: { contains: other } }',
    'on: cp, run: sleep 60, timeout: 1',
    'on: storage, run: ls',
  ])
  expect(marks).toEqual([
    'passed: cp, w1: status is 0; output is as expected',
    'failed: w1: status is 1, expected 0',
    'passed: w1: status is 3',
    'failed: cp: output is not as expected',
    'failed: cp: timed out after 1 s',
    'not-graded: storage matches no host of this lab',
  ])
})

test('without a terminal and --yes, commands are listed and not run', async () => {
  const file = join(writeFolder(), 'ran')
  const { marks, printed } = await grade([`on: cp, run: touch ${file}`], { yes: false })
  expect(marks).toEqual(['not-graded: runs a command: needs your consent, or --yes'])
  expect([printed.join(), existsSync(file)]).toEqual([expect.stringContaining(`touch ${file}`), false])
})

test.each([true, false])('on a terminal, commands run if the answer is yes: %s', async answer => {
  const questions = typeAnswers(answer ? 'yes' : 'no')
  const file = join(writeFolder(), 'ran')
  await grade([`on: cp, run: touch ${file}`], { yes: false })
  expect([questions[0], existsSync(file)]).toEqual([expect.stringContaining(`touch ${file}`), answer])
})

test.each([false, true])('disturbing checks run last, and only with --disturb: %s', async disturb => {
  const file = join(writeFolder(), 'ran')
  const losses = vi.spyOn(podData, 'findPodData').mockResolvedValue([])
  const look = vi.fn(async () => 'survived')
  const { marks } = await grade(
    [`on: cp, run: touch ${file}, disturbs: true`, 'verify: hard', `on: cp, run: test ! -e ${file}`],
    { disturb, disruptive: [{ id: 'hard', title: '', look }] },
  )
  const first = disturb ? ['passed: cp: status is 0', 'passed: survived'] : Array(2).fill('not-graded: needs --disturb')
  expect(marks).toEqual([...first, 'passed: cp: status is 0'])
  expect([existsSync(file), look.mock.calls.length > 0, losses.mock.calls.length > 0]).toEqual(Array(3).fill(disturb))
})

test('a declined --disturb disturbs nothing', async () => {
  const questions = typeAnswers('no')
  vi.spyOn(podData, 'findPodData').mockResolvedValue([])
  const look = vi.fn(async () => 'survived')
  const graded = grade(['verify: hard'], { yes: false, disturb: true, disruptive: [{ id: 'hard', title: '', look }] })
  await expect(graded).rejects.toMatchObject({ failure: { code: 'not-confirmed' } })
  expect(questions).toHaveLength(1)
  expect(look).not.toHaveBeenCalled()
})

test('a check of verify runs once, and earns nothing if it is skipped or missing', async () => {
  const look = vi.fn(async () => 'fine')
  const checks = [
    { id: 'good', title: '', look },
    { id: 'bad', title: '', look: () => Promise.reject(new CheckFailed('broken')) },
    { id: 'skipped', title: '', skip: 'needs two workers', look },
  ]
  const { marks } = await grade(['verify: good', 'verify: [good, bad]', 'verify: skipped', 'verify: none'], { checks })
  expect(marks).toEqual([
    'passed: fine',
    'failed: bad: broken',
    'not-graded: skipped needs two workers',
    'not-graded: verify has no check none on this lab',
  ])
  expect(look).toHaveBeenCalledOnce()
})

const portOf = (url: string): number => Number(new URL(url).port)
const serviceAt = (nodePort?: number) => ({ ports: [{ port: 80, nodePort }] })

test('what needs a stopped host is not graded, and the rest is', async () => {
  const checks = ['on: all, run: ls', 'verify: S1-A1', 'http: service/web', 'on: cp, run: ls', 'get: service/web']
  const specs = { web: serviceAt(await findFreePort()) }
  const { marks } = await grade(checks, { worker: { is: 'stopped' } as Found, specs })
  expect(marks).toEqual([
    ...Array(3).fill('not-graded: w1 cannot be reached: it is stopped'),
    'passed: cp: status is 0',
    'passed: Service default/web exists',
  ])
})

test('a running host that does not answer is not graded, and is asked only once', async () => {
  const session = vi.fn<Run['hosts']['session']>().mockRejectedValue(new Error('no answer'))
  const { marks } = await grade(['on: w1, run: ls', 'on: w1, run: pwd'], {
    prepare: run => vi.spyOn(run.hosts, 'session').mockImplementation(session),
  })
  expect(marks).toEqual(Array(2).fill(expect.stringMatching(/^not-graded: .*no answer/)))
  expect(session).toHaveBeenCalledOnce()
})

const endless = function* () {
  for (;;) yield Buffer.alloc(1e6)
}
const site: RequestListener = ({ url, headers }, response) => {
  if (url === '/endless') Readable.from(endless()).pipe(response)
  else response.writeHead(url === '/' ? 200 : 404).end(`hunter2 at ${headers.host}`)
}

test('requests a NodePort, and keeps the body out of the result', async () => {
  const url = await serve(site)
  const specs = { web: serviceAt(portOf(url)), inner: serviceAt(), closed: serviceAt(await findFreePort()) }
  const { marks } = await grade(
    [
      'http: service/web, expect: { body: { contains: hunter2 } }',
      'http: service/web, expect: { body: other }',
      'http: service/web, path: /none',
      'http: service/web, path: /endless, expect: { body: other }',
      'http: service/web, port: 81',
      'http: service/inner',
      'http: service/none',
      'http: service/closed',
    ],
    { specs },
  )
  expect(marks).toEqual([
    `passed: GET ${url}/: status is 200; body is as expected`,
    `failed: GET ${url}/: body is not as expected`,
    `failed: GET ${url}/none: status is 404, expected 200`,
    `failed: GET ${url}/endless: the body is larger than 10 MB`,
    'failed: Service default/web has no NodePort for port 81',
    'failed: Service default/inner has no NodePort',
    'failed: Service default/none does not exist',
    expect.stringMatching(/^failed: GET .*ECONNREFUSED/),
  ])
})

test('requests the host of an Ingress at the nodes, and follows the redirect to HTTPS', async () => {
  const secure = await serve(
    site,
    await createServerCertificate(await createCaCertificate('own', 1), ['other.test'], 1),
  )
  const plain = await serve(({ headers, url }, response) =>
    response.writeHead(301, { location: `https://${headers.host}${url}` }).end(),
  )
  const { marks } = await grade(
    [
      'http: ingress/web, host: b.test, expect: { body: { contains: at b.test } }',
      'http: ingress/web, expect: { status: 301 }',
      'http: ingress/web, host: c.test',
    ],
    {
      specs: { web: { rules: [{ host: 'a.test' }, { host: 'b.test' }] } },
      prepare: run =>
        vi
          .spyOn(run.ports, 'connect')
          .mockImplementation(async (_, port) => connect(portOf(port === 443 ? secure : plain), '127.0.0.1')),
    },
  )
  expect(marks).toEqual([
    'passed: GET https://b.test/: status is 200; body is as expected',
    'passed: GET http://a.test/: status is 301',
    'failed: Ingress default/web has no rule for c.test',
  ])
})
