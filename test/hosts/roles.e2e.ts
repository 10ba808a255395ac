// Boots a storage host and a node, predicts what the roles will change on them, plays the roles, and checks the result:
// a second run changes nothing, and the node can use exports and images.   npm run e2e -- roles   (needs root and a built
// mirror)
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import { looks } from '../support/roles/looks.ts'
import { boot, cleanUp, cutPower, on, play } from '../support/roles/stage.ts'

async function steps(): Promise<void> {
  let predicted: readonly string[] = []

  await prove('two blank hosts boot', boot)

  await prove('a dry run predicts all changes, without unknowns', async () => {
    const { changes, unknown } = await play(true)
    equal(unknown.length, 0, 'unknown resources')
    holds(changes.length > 40, `the plan has many changes: ${changes.length}`)
    predicted = changes
  })

  await prove('the run makes exactly the predicted changes', async () => {
    const began = performance.now()
    const { changes } = await play(false)
    figure('roles on two blank hosts', (performance.now() - began) / 1000, { atMost: 300 }, 's')
    equal(
      changes.filter(change => !predicted.includes(change)),
      [],
      'changes that were not predicted',
    )
    equal(
      predicted.filter(change => !changes.includes(change)),
      [],
      'predicted changes that did not happen',
    )
  })

  await prove('a second run changes nothing', async () => {
    const { changes, roundTrips } = await play(false)
    equal(changes, [], 'changes')
    // One batch per host, and one request to the registry.
    figure('round trips', roundTrips, { atMost: 5 }, '')
  })

  await looks()

  await prove('manual changes are predicted and reverted, and nothing else changes', async () => {
    await on(
      'nfs',
      'echo "# mine" >>/etc/docker/registry/pull.yml; systemctl stop nfs-server; chmod 0777 /mnt/nfs-share',
    )
    await on(
      'worker1',
      'echo "oom_score = 1" >>/etc/containerd/config.toml; rm -r /etc/containerd/certs.d/ghcr.io; apt-mark unhold kubelet >/dev/null; echo 0 >/proc/sys/net/ipv4/ip_forward',
    )
    const check = await play(true)
    const { changes } = await play(false)
    equal(changes, check.changes, 'actual and predicted changes')
    say(changes.join('\n'))
    equal((await play(false)).changes, [], 'changes of the next run')
  })

  await prove('after a power cut both hosts have the same state', async () => {
    await cutPower()
    equal((await play(false)).changes, [], 'changes')
  })
}

await proof('roles', steps, cleanUp)
