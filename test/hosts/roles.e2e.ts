// Boots a storage host and a node, predicts what the roles will change on them, plays the roles, and checks the result:
// a second run changes nothing, and the node can use exports and images.   npm run e2e -- roles   (needs root and a built
// mirror)

import assert from 'node:assert'
import { afterAll, expect } from 'vitest'
import { figure, say } from '../support/log.ts'
import { looks } from '../support/roles/looks.ts'
import { boot, cleanUp, cutPower, on, play } from '../support/roles/stage.ts'
import { step } from '../support/step.ts'

let predicted: readonly string[] = []

step('two blank hosts boot', boot)

step('a dry run predicts all changes, without unknowns', async () => {
  const { changes, unknown } = await play(true)
  expect(unknown.length, 'unknown resources').toBe(0)
  assert(changes.length > 40, `the plan has many changes: ${changes.length}`)
  predicted = changes
})

step('the run makes exactly the predicted changes', async () => {
  const began = performance.now()
  const { changes } = await play(false)
  figure('roles on two blank hosts', (performance.now() - began) / 1000, { atMost: 300 }, 's')
  expect(
    changes.filter(change => !predicted.includes(change)),
    'changes that were not predicted',
  ).toEqual([])
  expect(
    predicted.filter(change => !changes.includes(change)),
    'predicted changes that did not happen',
  ).toEqual([])
})

step('a second run changes nothing', async () => {
  const { changes, roundTrips } = await play(false)
  expect(changes, 'changes').toEqual([])
  // One batch per host, and one request to the registry.
  figure('round trips', roundTrips, { atMost: 5 }, '')
})

looks()

step('manual changes are predicted and reverted, and nothing else changes', async () => {
  await on('nfs', 'echo "# mine" >>/etc/docker/registry/pull.yml; systemctl stop nfs-server; chmod 0777 /mnt/nfs-share')
  await on(
    'worker1',
    'echo "oom_score = 1" >>/etc/containerd/config.toml; rm -r /etc/containerd/certs.d/ghcr.io; apt-mark unhold kubelet >/dev/null; echo 0 >/proc/sys/net/ipv4/ip_forward',
  )
  const check = await play(true)
  const { changes } = await play(false)
  expect(changes, 'actual and predicted changes').toEqual(check.changes)
  say(changes.join('\n'))
  expect((await play(false)).changes, 'changes of the next run').toEqual([])
})

step('after a power cut both hosts have the same state', async () => {
  await cutPower()
  expect((await play(false)).changes, 'changes').toEqual([])
})

afterAll(cleanUp)
