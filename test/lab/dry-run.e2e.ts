/**
 * Measures how accurate a dry run is. Plain shell commands and API requests create random partial states; for each, the
 * prediction of `--check` is compared with what the run then does, by host, resource, attribute, before and after.
 * Prints the score and every difference.
 * npm run e2e -- dry-run [STATES OF ONE HOST [STATES OF A CLUSTER [SEED]]] [--only NUMBER]
 * Defaults: 180 and 20. The same seed repeats the same states; --only runs one state of a host.
 * Needs root; two hosts, then three.
 * --application N sets the number of states of a native host with the resources for applications; default 20.
 */

import assert from 'node:assert'
import { parseArgs } from 'node:util'
import { describe, expect } from 'vitest'
import { startApplicationBed } from '../support/dry-run/application.ts'
import { applicationStates } from '../support/dry-run/application-states.ts'
import { catalogue } from '../support/dry-run/catalogue.ts'
import { clusterStates } from '../support/dry-run/cluster-states.ts'
import { hostState } from '../support/dry-run/host-states.ts'
import { onlyLooks, plansAndDrift } from '../support/dry-run/looking.ts'
import { Score } from '../support/dry-run/score.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { type Host, type RoleHosts, useRoleHosts } from '../support/roles/role-hosts.ts'
import { inBatches, step } from '../support/step.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string' }, application: { type: 'string', default: '20' } },
})
const [ofHosts = 180, ofCluster = 20, seed = Date.now() % 100_000] = positionals.map(Number)
assert(
  [ofHosts, ofCluster, seed].every(number => Number.isSafeInteger(number) && number >= 0),
  'the arguments are whole numbers: states of one host, states of a cluster, seed',
)
const hosts: readonly Host[] = ['worker1', 'nfs']
const score = new Score()

/** Both hosts work at the same time, each on its own states. */
async function walk(at: RoleHosts, numbers: readonly number[]): Promise<void> {
  await Promise.all(
    hosts.map(async (host, lane) => {
      const mine = numbers.filter(number => number % hosts.length === lane)
      // The first states of a host are for a blank one.
      if (values.only && mine.length > 0) await at.play([host], false)
      for (const number of mine) await hostState(at, host, number, seed, score)
    }),
  )
}

if (Number(values.application) > 0 && !values.only)
  step(`${values.application} states of an application`, async () => {
    const native = await startApplicationBed()
    await applicationStates(native, Number(values.application), seed).finally(native.remove)
  })
if (ofHosts > 0)
  describe('one host', () => {
    const lab = useRoleHosts([catalogue])
    for (const numbers of values.only ? [[Number(values.only)]] : inBatches(ofHosts, 30))
      step(`states ${numbers[0]} to ${numbers.at(-1)}`, () => walk(lab, numbers))
  })
if (ofCluster > 0 && !values.only) {
  const lab = useNewLab({ name: 'dry-run' })
  step(
    'a complete cluster',
    async () => {
      expect((await lab.up()).exit, 'exit status of up').toBe(0)
      expect((await lab.up('--check')).exit, 'exit status of a check').toBe(0)
    },
    firstUp,
  )
  step('read-only playbooks change nothing', () => onlyLooks(lab))
  step('a plan is applied, or refused if outdated; drift reports the same changes', () => plansAndDrift(lab))
  for (const numbers of inBatches(ofCluster, 4))
    step(`states ${numbers[0]} to ${numbers.at(-1)} of a cluster`, () => clusterStates(lab, numbers, seed, score))
}
if (ofHosts + ofCluster > 0)
  step('predictions match what happened', async () => {
    for (const miss of score.misses) say(`miss: ${miss}`)
    for (const fault of score.faults) say(`fault: ${fault}`)
    say(`${score.changes} changes in ${score.states} states, seed ${seed}`)
    figure('correctly predicted changes', score.percent, { atLeast: 100 }, '%')
    figure('resources unknown to check', score.unknownPercent, { atMost: 2 }, '%')
    figure('other faults', score.faults.length, { atMost: 0 }, '')
    assert(score.states > 0, 'the steps before have scored states')
    assert(score.changes >= score.states, 'the states differ from the complete one')
  })

say(`seed ${seed}: ${ofHosts} states of one host, ${ofCluster} of a cluster`)
