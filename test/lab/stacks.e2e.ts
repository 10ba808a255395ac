/**
 * The application stacks on the default lab, one after the other: a line in the inventory, `up`, and all checks, including
 * the disruptive ones. Needs root. About 50 minutes for all.
 */
import { beforeAll, describe, expect, vi } from 'vitest'
import { defineFaultSteps, faults, type Round } from '../support/broken-checks.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { minutes, step } from '../support/step.ts'

interface Stack {
  readonly vars: Readonly<Record<string, object>>
  readonly faults: readonly Round[]
}

const installed = { installed: true }
const stacks: Readonly<Record<string, Stack>> = {
  fullstack: { vars: { fullstack: { replicas: 2 }, helm: installed }, faults: faults.fullstack },
  microservicios: { vars: { microservicios: { replicas: 2 } }, faults: faults.microservicios },
  'ml-serving': { vars: { 'ml-serving': { replicas: 2 } }, faults: [] },
  rollouts: { vars: { rollouts: installed }, faults: [] },
}
const checks: Readonly<Record<string, string>> = {
  fullstack: 'F1 F2 F3 F4 F5 F6 G1 G2 G4 F-pod F-node F-rollout',
  microservicios: 'M1 M2 M3 M4 M5 M-kills M-node',
  'ml-serving': 'L1 L2 L3 L4',
  rollouts: '07 09-rolling 09-recreate 10-blue-green 10-canary 12',
}
/** Stays from one stack to the next. */
const platform = { volumes: installed, ingress: installed, metrics: installed, policies: installed }

const lab = useNewLab({ name: 'stacks', from: 'local' })

/** MiB that the pods of a namespace use. Those of a restarted node have no metrics at first. */
async function memoryOf(namespace: string): Promise<number> {
  const top = await vi.waitFor(() => lab.kubectl(`-n ${namespace} top pods --no-headers`), {
    timeout: minutes(3),
    interval: 5000,
  })
  return [...top.matchAll(/(\d+)Mi/g)].reduce((sum, [, size]) => sum + Number(size), 0)
}

async function verify(name: string): Promise<void> {
  if (name === 'fullstack') expect(await lab.verify('--id', 'S5-F7,S5-G3')).toHaveLength(2)
  const passed = await lab.verify(name, '--disturb')
  expect(
    checks[name]?.split(' ').filter(id => !passed.includes(`S5-${id}`)),
    'checks that did not pass',
  ).toEqual([])
  figure(`${name}: memory after its checks`, await memoryOf(name), { atMost: 1024 }, 'MiB')
}

beforeAll(async () => {
  await lab.extend({ vars: platform })
  await lab.converge('platform', { exact: true })
}, firstUp)

describe.each(Object.entries(stacks))('%s', (name, stack) => {
  beforeAll(async () => {
    await lab.extend({ vars: { ...platform, ...stack.vars } })
    await lab.converge(name, { exact: true })
  }, firstUp)

  step('verify checks it', () => verify(name), minutes(40))
  defineFaultSteps(lab, stack.faults)
})
