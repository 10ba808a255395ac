import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Deployment, ObjectRef } from '../../../kube/api/objects.ts'
import { clusterOf } from '../../../kube/checks/cluster-reader.ts'
import { runKubectl, scene, showKubectl } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import fullstack from '../fullstack/system.ts'

const release = 'verify'
const waitFlags = ['--wait', '--timeout', '4m']

/** Output of a Helm command run in the Helm pod; the check fails if the command does. */
export const helm = (run: Run, ...args: readonly string[]): Promise<string> =>
  runKubectl(run, ['exec', 'deploy/helm', '--', 'helm', ...args], 300)

/** Adds the lab's chart repository under the name `lab`. */
export async function addCharts(run: Run): Promise<void> {
  await helm(run, 'repo', 'add', 'lab', 'http://charts')
  await helm(run, 'repo', 'update')
}

export const checks = ({ run }: CheckedLab): readonly Check[] =>
  run.view(sharedTarget).varsOf(fullstack).replicas > 0 ? [twoEnvironments, secondStack] : [twoEnvironments]

const twoEnvironments: Check = {
  id: 'S5-13',
  title: 'A chart is installed with the values of two environments, upgraded and rolled back',
  look: run =>
    withReleases(run, ['dev', 'prod'], async () => {
      for (const environment of ['dev', 'prod'])
        await install(run, 'page', environment, '-f', `/charts/page/values-${environment}.yaml`)
      const [dev, prod] = [await describePage(run, 'dev'), await describePage(run, 'prod')]
      expect(dev !== prod, `both environments have ${dev}`)
      const history = await upgradeAndRollBack(run, 'page', 'prod', ['title=Upgraded'], async () =>
        describePage(run, 'prod'),
      )
      return `dev has ${dev}, prod ${prod}; prod: ${history}`
    }),
}

const secondStack: Check = {
  id: 'S5-F7',
  title: 'Helm installs the notebook a second time, upgrades it and rolls it back',
  look: run =>
    withReleases(run, ['fullstack'], async () => {
      await install(run, 'fullstack-app', 'fullstack')
      const address = `/api/v1/namespaces/fullstack/services/${release}:80/proxy/api/entries`
      const { entries } = JSON.parse(await runKubectl(run, ['get', '--raw', address])) as { entries: readonly object[] }
      const replicas = async () => `${(await deploymentIn(run, 'fullstack')).spec.replicas} replicas`
      const history = await upgradeAndRollBack(run, 'fullstack-app', 'fullstack', ['replicas=2'], replicas)
      return `the second release reads ${entries.length} entries from the same database; ${history}`
    }),
}

/** Removes the releases afterwards, and before if an interrupted check has left them. */
async function withReleases(run: Run, namespaces: readonly string[], work: () => Promise<string>): Promise<string> {
  const uninstall = async () => {
    for (const namespace of namespaces)
      await helm(run, 'uninstall', release, '-n', namespace, '--ignore-not-found', ...waitFlags)
  }
  await uninstall()
  try {
    await addCharts(run)
    return await work()
  } finally {
    await uninstall()
  }
}

const install = (run: Run, chart: string, namespace: string, ...values: readonly string[]): Promise<string> =>
  helm(run, 'install', release, `lab/${chart}`, '-n', namespace, ...values, ...waitFlags)

/** Upgrades a release, then rolls it back to its first revision. `describe` returns the deployed state. */
async function upgradeAndRollBack(
  run: Run,
  chart: string,
  namespace: string,
  values: readonly string[],
  describe: () => Promise<string>,
): Promise<string> {
  const before = await describe()
  const changes = values.flatMap(value => ['--set', value])
  await helm(run, 'upgrade', release, `lab/${chart}`, '-n', namespace, ...changes, ...waitFlags)
  const upgraded = await describe()
  expect(upgraded !== before, `after the upgrade there is still ${before}`)
  await helm(run, 'rollback', release, '1', '-n', namespace, ...waitFlags)
  const restored = await describe()
  expect(restored === before, `before the upgrade: ${before}; after the rollback: ${restored}`)
  const history = JSON.parse(await helm(run, 'history', release, '-n', namespace, '-o', 'json')) as readonly object[]
  expect(history.length === 3, `the history has ${history.length} revisions`)
  return `${upgraded} after an upgrade, ${restored} after the rollback, ${history.length} revisions`
}

/** Replicas and title, such as `2 of "Production"`. */
async function describePage(run: Run, namespace: string): Promise<string> {
  const { replicas, template } = (await deploymentIn(run, namespace)).spec
  return `${replicas} of "${template.spec?.containers[0]?.args?.[0]}"`
}

async function deploymentIn(run: Run, namespace: string): Promise<Deployment> {
  const ref: ObjectRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: release, namespace }
  const found = await (await clusterOf(run)).get<Deployment>(ref)
  expect(found !== undefined, `there is no Deployment ${release} in ${namespace}`)
  return found
}

export const demo = ({ run }: CheckedLab): readonly Check[] => {
  const inPod = (args: string) => showKubectl(run, `exec deploy/helm -- helm ${args}`)
  return [
    scene('S5-13', 'A chart is installed, upgraded and rolled back', async () => {
      await inPod('repo add lab http://charts')
      await inPod('install demo lab/page -f /charts/page/values-dev.yaml --wait')
      await inPod('upgrade demo lab/page --set replicas=2 --wait')
      await inPod('rollback demo --wait')
      await inPod('history demo')
      await inPod('uninstall demo')
    }),
  ]
}
