import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { dockerMachine } from './e2e/docker-machine.ts'
import { equal, figure, proof, prove, say } from './e2e/proof.ts'
import { changedIds, project, secondsOfPlay } from './e2e/run-playbook.ts'

/**
 * A whole lab in Docker containers: `up` with the inventory `docker` and a Raft store, a second one without changes,
 * `status`, `verify`, `down`. Docker runs in a local host, and packages and images come from the mirror. Needs root and the
 * program `docker`. `npm run e2e -- docker-lab [INVENTORY]`; default: docker.
 */
const [given = 'docker'] = process.argv.slice(2)
const lab = await dockerMachine('docker-lab', { memory: '10G', cpus: 2, disk: '60G' })

async function steps(): Promise<void> {
  await prove('Docker runs in a local host, with the image debian:12', () => lab.start())

  await prove('up builds the lab', async () => {
    const builtin = parse(await readFile(join(project, `inventory/${given}.yaml`), 'utf8'))
    const vars = { ...builtin.vars, raft: { replicas: 3 } }
    await writeFile(lab.inventory, stringify({ ...builtin, vars, lab: lab.name, provider: 'docker', source: 'mirror' }))
    const up = await lab.run('up', '--yes')
    equal(up.exit, 0, 'exit status')
    figure('up, without the mirror', (up.seconds - secondsOfPlay(up, 'Build the mirror')) / 60, { atMost: 20 }, 'min')
  })

  await prove('a second up changes nothing, as check predicts', async () => {
    for (const args of [['--check'], []]) {
      const again = await lab.run('up', ...args)
      equal([again.exit, changedIds(again)], [0, []], 'exit status and changes')
    }
  })

  await prove('all hosts, nodes and pods are healthy', async () => {
    const status = await lab.run('status')
    say(status.stderr)
    equal(status.exit, 0, 'exit status')
  })

  await prove('the Raft store keeps what its client writes', async () => {
    const { exit, events } = await lab.run('verify', 'raft')
    for (const event of events) if (event.type === 'check.end') say(`  ${event.id}: ${event.saw}`)
    equal(exit, 0, 'exit status')
  })

  await prove('down removes the lab', async () => {
    equal((await lab.run('down', '--yes')).exit, 0, 'exit status')
  })
}

await proof('a lab in Docker containers', steps, () => lab.remove())
