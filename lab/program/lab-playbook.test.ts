import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { cliFile } from '../../engine/inventory/called-as.mjs'
import type { Options } from '../../engine/play/arguments/options.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import type { RunStart } from '../../engine/report/events.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { Deployment } from '../apps/deploy/deployment.ts'
import { ownRoles } from '../inventory/own-roles.ts'
import { containerd } from '../inventory/roles.ts'
import { eventsOf } from '../testing/events-of.ts'
import { runInProcess } from '../testing/in-process.ts'
import { selectSteps } from './lab-playbook.ts'
import { shippedPlaybook } from './lab-plays.ts'
import { labPlays } from './library.ts'
import { flatten } from './stages.ts'
import type { Steps } from './steps.ts'

const inventory = `lab: own-playbook
provider: local
hosts:
  cp: { groups: [control-plane], memory: 2G, cpus: 2 }
  w: { groups: [workers, storage, registry], memory: 1G, cpus: 1 }
groups: { cluster: { children: [control-plane, workers] } }
`

describe("the inventory's playbook", () => {
  const site = `import { labPlays, playbook } from 'andamio'
await playbook('site', { summary: '' }, (words, options) => {
  const { play, local, defineRole, resources } = words
  const mark = defineRole({ name: 'mark', vars: { text: '' }, resources: ({ text }) => [resources.file({ path: path.join('/etc', 'mark'), content: text })] })
  return [
    labPlays(words, options, { after: { 'Start the control plane': play('Mark', { on: 'workers', roles: [mark] }) } }),
    local('Guarded', { done: async $ => (await $\`touch guard-ran\`).ok }, () => undefined),
  ]
})`

  const copyOfUp = readFileSync(shippedPlaybook, 'utf8').replace('./lib/', new URL('lib/', shippedPlaybook).href)

  function writeProject(playbook: string | undefined, files: Readonly<Record<string, string>> = {}) {
    const folder = writeFolder({
      'andamio.yaml': `${inventory}playbook: site.mjs\nvars: { mark: { text: hello } }`,
      ...(playbook && { 'site.mjs': playbook }),
      ...files,
    })
    const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state') }
    const run = (...args: string[]) => runForText(process.execPath, [cliFile, ...args], { cwd: folder, env })
    return { folder, env, run, hasRunGuard: () => existsSync(join(folder, 'guard-ran')) }
  }

  test('is played by drift without its local steps, and by up with them', async () => {
    const { run, hasRunGuard } = writeProject(site)
    const drift = await run('drift', '--json')
    expect(eventsOf(drift.stdout)).toContainEqual(expect.objectContaining({ host: 'w', id: '/etc/mark' }))
    expect(hasRunGuard()).toBe(false)
    const { exit, stdout } = await run('up', '--check', '--json')
    const { plays = [] } = eventsOf(stdout)[0] as RunStart
    expect([exit, plays[plays.indexOf('Start the control plane') + 1], hasRunGuard()]).toEqual([3, 'Mark', true])
  })

  test.each([
    ['is missing', undefined, /andamio\.yaml: playbook\n.*no such file/],
    ['throws', 'const a = 1\nthrow new Error("oops")', /site\.mjs:2:7\n.*oops/],
    ['is a copy of up.mjs', copyOfUp, /does not call playbook\(\)/],
    [
      'forgets to return labPlays',
      site.replace(/labPlays\(words.*/, 'void labPlays(words),'),
      /does not return labPlays/,
    ],
    ['is no playbook', 'export default []', /does not call playbook\(\)/],
    [
      'misspells a play',
      site.replace('control plane', 'control pane'),
      /site\.mjs:6:5.*did you mean Start the control/s,
    ],
  ])('that %s names its place, and down still works', async (_, playbook, message) => {
    const { run } = writeProject(playbook)
    const [up, down] = await Promise.all([run('up', '--check'), run('down', '--yes')])
    expect([up.exit, up.stderr, down.exit]).toEqual([64, expect.stringMatching(message), 0])
  })

  test('may have groups, roles and variables that other commands do not know', async () => {
    const playbook = `import { labPlays, playbook } from 'andamio'
import docker from './docker.ts'
await playbook('site', {}, (words, options) => [
  labPlays(words, options, { roles: { nfsClient: words.defineRole({ ...words.roles.nfsClient, vars: { ...words.roles.nfsClient.vars, tools: false } }) } }),
  words.play('Docker', { on: 'builders', roles: [docker] }),
])`
    const { run } = writeProject(playbook, {
      'andamio.yaml': `${inventory.replace('[workers,', '[builders, workers,')}playbook: site.mjs
vars: { docker: { edition: ce }, nfs-client: { tools: true } }`,
      'docker.ts': `import { defineRole } from 'andamio'
enum Edition { Ce = 'ce' }
export default defineRole({ name: 'docker', vars: { edition: Edition.Ce }, resources: () => [] })`,
    })
    const [up, down] = await Promise.all([run('up', '--check'), run('down', '--yes')])
    expect([up.stderr, down.exit, down.stderr]).toEqual(['', 0, ''])
  })

  test('runs its local steps in its own folder', async () => {
    const { folder, env, hasRunGuard } = writeProject(site)
    const args = [cliFile, 'up', '--check', '--inventory', join(folder, 'andamio.yaml')]
    await runForText(process.execPath, args, { cwd: writeFolder({}), env })
    expect(hasRunGuard()).toBe(true)
  })

  test('needs no labPlays for hosts without a cluster', async () => {
    const { run } = writeProject(
      site.replace(/labPlays\(words.*/, "words.hosts(), play('Mark', { on: 'all', roles: [mark] }),"),
      {
        'andamio.yaml': 'lab: plain\nprovider: local\nhosts: { web: { memory: 1G, cpus: 1 } }\nplaybook: site.mjs',
      },
    )
    const [up, status] = await Promise.all([run('up', '--check'), run('status')])
    expect([up.exit, status.exit, status.stdout]).toEqual([3, 69, expect.not.stringContaining('CLUSTER')])
  })

  test('gives status the variables of its roles', async () => {
    const { run } = writeProject(site, {
      'andamio.yaml': `${inventory}playbook: site.mjs\nvars: { mark: { text: [] } }`,
    })
    expect(await run('status')).toMatchObject({ exit: 64, stderr: expect.stringContaining('expected text') })
  })

  test('without labPlays is refused by a restore, which it would leave out', async () => {
    const { run } = writeProject(
      "import { playbook } from 'andamio'\nawait playbook('site', {}, ({ hosts }) => [hosts()])",
    )
    expect(await run('restore', 'lab.tar.age')).toMatchObject({ exit: 64, stderr: expect.stringContaining('labPlays') })
  })
})

test('status probes the shipped roles although the playbook is broken', async () => {
  const playbook = { file: join(writeFolder({}), 'missing.mjs'), place: 'andamio.yaml: playbook' }
  const context = {
    name: 'status',
    options: {} as Options,
    ownRoles: { ...ownRoles, playbook },
    deployment: new Deployment(),
  }
  const steps = flatten(await selectSteps(context, 'health'))
  expect(steps.flatMap(step => step.roles)).toContain(containerd)
  expect(() => steps.at(-1)?.perform({} as Run)).toThrow('cannot be loaded')
})

describe('a playbook of its own', () => {
  async function plan(steps: Steps) {
    const folder = writeFolder({ 'lab.yaml': inventory })
    const args = ['--check', '--json', '-i', join(folder, 'lab.yaml')]
    const { exit, stdout, stderr } = await runInProcess('site', args, { XDG_STATE_HOME: folder }, steps)
    const ends = eventsOf(stdout).flatMap(event => (event.type === 'resource.end' ? event : []))
    return { exit, stderr, planned: ends.map(({ play, host, kind, id }) => `${play}: ${host} ${kind} ${id}`).sort() }
  }

  test('wraps a shipped role', async () => {
    const { planned } = await plan((words, options) => {
      const { defineRole, resources, roles } = words
      const nfsClient = defineRole({
        ...roles.nfsClient,
        resources: (vars, view) => [roles.nfsClient.resources(vars, view), resources.file({ path: '/a', content: '' })],
      })
      return labPlays(words, options, { roles: { nfsClient } })
    })
    expect(planned).toContain('Prepare the cluster nodes: w file /a')
  })

  test('cannot give a shipped role another name', async () => {
    const { exit, stderr } = await plan((words, options) =>
      labPlays(words, options, { roles: { nfsClient: words.roles.base } }),
    )
    expect([exit, stderr]).toEqual([64, expect.stringContaining('must have its name, nfs-client')])
  })

  test('that lists the plays between the phases plans what up plans', async () => {
    const own = await plan(({ play, parallel, inOrder, roles: r, cluster, registry, thisMachine, phases }) => [
      phases.preflight(),
      phases.createHosts(),
      play('Prepare every host', { on: 'all', roles: [r.base] }),
      phases.surveyLab(),
      parallel(
        inOrder(
          play('Export shared storage', {
            on: 'storage',
            roles: [r.nfsServer, r.etcdSnapshotStore, r.registry, r.loadBalancer, r.nameServer],
          }),
          play('Push images', { on: registry, roles: [r.images] }),
        ),
        phases.buildCluster({
          prepare: play('Prepare the cluster nodes', {
            on: 'cluster',
            roles: [
              r.containerd,
              r.kubernetes,
              r.serviceNetwork,
              r.nfsClient,
              r.nodeImages,
              r.apiProxy,
              r.etcdSnapshots,
            ],
          }),
          init: play('Start the control plane', { on: 'control-plane', roles: [r.controlPlane] }),
          network: play('Connect the pods', { on: cluster, roles: [r.flannel] }),
          join: play('Join the workers', { on: 'workers', roles: [r.kubelet, r.worker, r.localStorage] }),
        }),
      ),
      phases.retireHosts(),
      play('Apply manifests in order', { on: cluster, roles: [r.addons, r.manifests] }),
      play('Write client credentials', { on: thisMachine, roles: [r.clients] }),
      phases.finish(),
    ])
    const paths = (planned: string[]) => planned.map(line => line.replace(/\/tmp\/\S+/, ''))
    expect(own.planned.length).toBeGreaterThan(100)
    expect(paths(own.planned)).toEqual(paths((await plan(labPlays)).planned))
  })
})
