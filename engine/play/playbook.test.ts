import { expect, it } from 'vitest'
import { connectLocal } from '../connection/testing/local.ts'
import { AndamioError } from '../errors.ts'
import type { Event } from '../report/events.ts'
import { absent, type Resource } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { needs } from '../testing/needs.ts'
import { useStateHome } from '../testing/scratch.ts'
import { redactEvent } from './playbook.ts'
import { play } from './plays/play.ts'
import type { Step } from './plays/step.ts'
import { defineRole } from './roles/role.ts'
import { performSteps } from './testing/runs.ts'

useStateHome()

/** All events of a run, as a program reads them with `--json`. */
async function outputOf(step: Step): Promise<string> {
  const { events } = await performSteps([step], {
    exclusive: true,
    options: { playbook: 'test', diff: false, yes: true, takeOver: [], pruneData: false },
    connect: () => async host => connectLocal(host),
  })
  return events.map(event => JSON.stringify(event)).join('\n')
}

it.runIf(needs('root'))('masks a secret in the output of a tool', async () => {
  const password = new Secret('told-by-a-tool-7')
  const leaking: Resource<boolean> = {
    kind: 'leaking',
    id: 'x',
    probe: { of: 'host', keys: ['x'], script: () => 'echo', parse: () => absent },
    diff: () => [{ attribute: 'made', before: false, after: true }],
    apply: async on => {
      await on.run('{ cat; echo; } >&2; exit 9', { what: 'log in', stdin: `bad password: ${password.reveal()}` })
    },
  }
  const role = defineRole({ name: 'r', summary: '', vars: {}, resources: () => [leaking] })
  const output = await outputOf(play('p', { on: 'all', roles: [role] }))
  expect(output).toContain('"stderr":["bad password: ***"]')
  expect(output).not.toContain('told-by-a-tool-7')
})

it('masks it in the final failure of a run, and in its notices', async () => {
  const token = new Secret('told-at-the-end-7').reveal()
  const output = await outputOf({
    title: 'leak',
    roles: [],
    groups: [],
    perform: async ({ emit }) => {
      emit({ type: 'notice', level: 'info', text: `token ${token}` })
      throw new AndamioError({ code: 'leak', message: token, cause: Buffer.from(token).toString('base64') })
    },
  })
  expect(output).toContain('"text":"token ***"')
  expect(output).toContain('"failure":{"code":"leak","message":"***"')
  expect(output).not.toContain(token)
  expect(output).not.toContain(Buffer.from(token).toString('base64').slice(0, 20))
})

it('keeps the names by which reporters tell events apart, and masks secrets in changes', () => {
  new Secret('worker').reveal()
  const event: Event = {
    type: 'resource.end',
    at: '2026-01-01T00:00:00.000Z',
    play: 'Join the worker',
    host: 'worker',
    role: 'worker',
    kind: 'worker',
    id: '/etc/worker',
    outcome: 'changed',
    seconds: 1,
    changes: [{ attribute: 'x', before: { worker: ['worker', 7] }, after: { late: 'y' }, text: '-worker\n' }],
  }
  expect(redactEvent(event)).toEqual({
    ...event,
    id: '/etc/***',
    changes: [{ attribute: 'x', before: { '***': ['***', 7] }, after: { late: 'y' }, text: '-***\n' }],
  })
})
