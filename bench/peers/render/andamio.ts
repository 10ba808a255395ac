import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stringify } from 'yaml'
import type { BenchHost } from '../bench-host.ts'
import { mountOptions, type Workload } from '../work.ts'
import { type Files, toLiteral } from './files.ts'

const project = fileURLToPath(new URL('../../..', import.meta.url))

/** Returns the playbook that runs the role of `renderAndamio` with the andamio in `checkout`. */
export const renderPlaybook = (checkout: string): string =>
  `import { playbook } from ${JSON.stringify(join(checkout, 'playbooks/lib/playbook.mjs'))}
import { work } from './role.mjs'

await playbook('work', { summary: 'Does the work.' }, words => [
  words.play('Do the work', { on: 'all', roles: [work(words)] }),
])
`

/**
 * Returns a playbook with one role, as a user would write it with the catalogue's resources, and a static inventory.
 */
export function renderAndamio(work: Workload, hosts: readonly BenchHost[], key: string): Files {
  const list = [
    ...(work.packages.length > 0
      ? [`aptPackages(${toLiteral(work.packages)}, { starts: ${toLiteral(work.units)} })`]
      : []),
    ...work.directories.map(each => `directory(${toLiteral(each)})`),
    ...work.files.map(each => `file(${toLiteral(each)})`),
    ...work.units.map(name => `systemdUnit({ name: ${toLiteral(name)}, enabled: true, running: true })`),
    ...work.sysctls.map(
      ({ key, value, file }) => `sysctl({ ${toLiteral(key)}: ${value} }, { name: ${toLiteral(file)} })`,
    ),
    ...work.mounts.map(
      each =>
        `mount({ what: ${toLiteral(each.source)}, where: ${toLiteral(each.path)}, type: 'tmpfs', options: ${toLiteral(mountOptions(each))} })`,
    ),
  ]
  return {
    'andamio/role.mjs': `export const work = ({ defineRole, resources }) => {
  const { aptPackages, directory, file, mount, sysctl, systemdUnit } = resources
  return defineRole({
    name: 'work',
    summary: 'What every contender does.',
    vars: {},
    resources: () => [
      ${list.join(',\n      ')},
    ],
  })
}
`,
    'andamio/work.mjs': renderPlaybook(project),
    'andamio/lab.yaml': stringify({
      lab: 'bench-peers',
      provider: 'static',
      source: 'upstream',
      static: { user: hosts[0]?.user, key, agent: false },
      hosts: Object.fromEntries(hosts.map(({ name, address }) => [name, { address }])),
    }),
  }
}
