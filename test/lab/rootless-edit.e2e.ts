/** An ordinary user edits a Python app while its base image's registry is stopped. The test itself needs root. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { stringify } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { deployment, textOf } from '../../kube/manifest/testing/objects.ts'
import { publishPythonApp, startRegistry } from '../support/builder/loopback-registry.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser(wholeMirror, 'editor')
const app = join(user.home, 'notes')
const inventory = join(app, 'andamio.yaml')

async function succeed(playbook: string, ...args: readonly string[]): Promise<void> {
  const { exit, end } = await user.run(playbook, '--inventory', inventory, ...args)
  expect(exit, JSON.stringify(end?.failure)).toBe(0)
}

const readInPod = (file: string): Promise<string> =>
  user.sh(sh`node playbooks/lib/cli.mjs kubectl --inventory ${inventory} exec deployment/notes -- cat ${file}`)

step(
  "the app's base image comes through the inventory's mirror",
  async () => {
    const registry = await startRegistry(join(user.home, 'registry'))
    try {
      const workload = deployment('notes', {
        container: { image: 'notes' },
        pod: { terminationGracePeriodSeconds: 1 },
        // `kubectl exec` could otherwise choose the old pod.
        spec: { strategy: { type: 'Recreate' } },
      })
      const lab = {
        lab: 'edit',
        provider: 'local',
        hosts: { cp: { groups: ['control-plane', 'workers', 'storage', 'registry'], memory: '3G', cpus: 2 } },
        groups: { cluster: { children: ['control-plane', 'workers'] } },
        vars: { upstream: { registries: { [registry.name]: { mirror: registry.mirror } } } },
        apps: { notes: { manifests: 'k8s', images: { notes: '.' } } },
      }
      const files = { 'k8s/notes.yaml': textOf([workload]), 'andamio.yaml': stringify(lab) }
      writeFiles(app, { ...(await publishPythonApp(registry)), ...files })
      await succeed('up')
    } finally {
      registry.stop()
    }
  },
  firstUp,
)

step('without that registry, an edit rolls out and installs nothing again', async () => {
  const installed = await readInPod('/installed')
  appendFileSync(join(app, 'app.py'), '# edited\n')
  await succeed('up', '--app', 'notes')
  expect(await readInPod('/app/app.py')).toContain('# edited')
  expect(await readInPod('/installed')).toBe(installed)
})

step('after down, rm -r deletes the layers', async () => {
  await succeed('down', '--yes')
  await user.sh('rm -r ~/.cache/andamio/layers')
})
