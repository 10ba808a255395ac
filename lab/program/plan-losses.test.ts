import { join } from 'node:path'
import { expect, test } from 'vitest'
import { planFormat } from '../../engine/report/plan.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { readPlan } from './plan.ts'

test('a plan of 0.9.0 whose loss has the consent none opens whole', async () => {
  const plan = {
    format: planFormat,
    madeAt: '2026-01-01T12:00:00.000Z',
    asked: { inventory: 'local', takeOver: [], pruneData: false },
    playbook: 'up',
    lab: 'lab',
    hosts: ['cp'],
    losses: [{ host: 'cluster', what: 'the app shop', consent: 'none' }],
    changes: [],
    unknown: [],
  }
  const folder = writeFolder({ 'plan.json': JSON.stringify(plan) })
  expect(await readPlan(join(folder, 'plan.json'), 'up')).toEqual(plan)
})
