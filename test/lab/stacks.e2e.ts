/**
 * The application stacks on the default lab, one after the other: a line in the inventory, `up`, and all checks, including
 * the disruptive ones. Needs root. `npm run e2e -- stacks [SYSTEM...]`; about 50 minutes for all.
 */
import { adminConfPath } from '../../kube/api/cluster.ts'
import { expectChecksToFail, faults, type Round } from '../support/broken-checks.ts'
import { figure, proof, selectSteps } from '../support/proof.ts'
import { systemsLab } from '../support/systems-lab.ts'

interface Stack {
  readonly vars: object
  readonly faults: readonly Round[]
}

const installed = { installed: true }
const stacks: Readonly<Record<string, Stack>> = {
  fullstack: { vars: { fullstack: { replicas: 2 }, helm: installed }, faults: faults.fullstack },
  microservicios: { vars: { microservicios: { replicas: 2 } }, faults: faults.microservicios },
  'ml-serving': { vars: { 'ml-serving': { replicas: 2 } }, faults: [] },
  rollouts: { vars: { rollouts: installed }, faults: [] },
}
/** Stays from one stack to the next. */
const platform = { volumes: installed, ingress: installed, metrics: installed, policies: installed }

const lab = await systemsLab('local')

/** MiB that the pods of a namespace use. */
async function memoryOf(namespace: string): Promise<number> {
  const top = await lab.ssh('cp', `sudo kubectl --kubeconfig ${adminConfPath} -n ${namespace} top pods --no-headers`)
  return [...top.matchAll(/(\d+)Mi/g)].reduce((sum, [, size]) => sum + Number(size), 0)
}

async function installAndVerify(name: string, stack: Stack): Promise<void> {
  await lab.describe({ vars: { ...platform, ...stack.vars } })
  figure(`${name}: up`, await lab.converge(name), { atMost: 15 }, 'min')
  if (name === 'fullstack') await lab.verify('--id', 'S5-F7,S5-G3')
  await lab.verify(name, '--disturb')
  figure(`${name}: memory after its checks`, await memoryOf(name), { atMost: 1024 }, 'MiB')
  await expectChecksToFail(lab, stack.faults)
}

async function build(): Promise<void> {
  await lab.describe({ vars: platform })
  figure('platform: up', await lab.converge('platform'), { atMost: 20 }, 'min')
}

const steps = Object.fromEntries(
  Object.entries(stacks).map(
    ([name, stack]) =>
      [name, [`up installs ${name}, and verify checks it`, () => installAndVerify(name, stack)]] as const,
  ),
)
const setUp = ['up builds the default lab with what all stacks need', build] as const
await proof('application stacks', selectSteps(steps, process.argv.slice(2), setUp), lab.remove)
