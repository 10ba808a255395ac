/** A release goes to ten native hosts in batches of two, and stops at the host whose health check fails. Needs root. */
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, expect } from 'vitest'
import { writeFiles } from '../../engine/testing/files.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { failures, type PlaybookResult, project, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const names = Array.from({ length: 10 }, (_, i) => `web${i + 1}`)
const { hosts, folder, sshConfig, remove } = await startNativeHosts(names)
afterAll(remove)

writeFiles(folder, {
  'lab.yaml': `lab: rollout
provider: static
static: { sshConfig: ${sshConfig} }
hosts: { "web[1:10]": {} }
roles: [{ role: ./web.mjs, serial: 2 }]
`,
  // A release answers nothing on a host that has the file /etc/breaks-RELEASE.
  'web.mjs': String.raw`import { defineRole, resources } from '${join(project, 'playbooks/lib/index.mjs')}'
const { assertion, file, systemdUnit } = resources
export default defineRole({
  name: 'web',
  vars: { release: '1' },
  resources({ release }) {
    const answer = 'test -e /etc/breaks-' + release + ' || echo ' + release
    return [
      file({ path: '/etc/systemd/system/web@.service', content: '[Service]\nStandardInput=socket\nExecStart=sh /srv/web\n' }),
      file({ path: '/srv/web', content: answer }),
      systemdUnit({ name: 'web.socket', unitFile: '[Socket]\nListenStream=8080\nAccept=yes\n', running: true }),
      assertion({ id: 'health', script: "bash -c 'cat </dev/tcp/127.0.0.1/8080'", expect: release, next: 'Fix it.' }),
    ]
  },
})`,
})

const up = (...flags: readonly string[]) =>
  runPlaybook('up', ['--inventory', join(folder, 'lab.yaml'), ...flags], { XDG_STATE_HOME: join(folder, 'state') })
const deploy = () => up('--var', 'web.release=2')
const changedHosts = ({ end }: PlaybookResult) => names.filter(name => end?.hosts[name]?.changed)

/** What each host answers a client on this machine. */
const served = () =>
  Promise.all(hosts.map(async ({ address }) => (await text(connect({ host: address, port: 8080 }))).trim()))

step('the first release reaches all hosts', async () => {
  expect((await up()).exit).toBe(0)
  expect(await served()).toEqual(names.map(() => '1'))
})

step('a failure on the third host leaves four changed, and six untouched', async () => {
  await hosts[2]?.sh('touch /etc/breaks-2')
  const result = await deploy()
  expect([result.exit, failures(result), changedHosts(result)]).toEqual([70, ['assertion-failed'], names.slice(0, 4)])
  expect(result.stderr).toContain('left 6 hosts untouched: web5-10')
  expect(await served()).toEqual(['2', '2', '', '2', '1', '1', '1', '1', '1', '1'])
})

step('without a fix, the same command gets no further', async () => {
  const result = await deploy()
  expect([result.exit, changedHosts(result)]).toEqual([70, []])
})

step('after the fix, the same command finishes', async () => {
  await hosts[2]?.sh('rm /etc/breaks-2')
  const result = await deploy()
  expect([result.exit, changedHosts(result)]).toEqual([0, names.slice(4)])
  expect(await served()).toEqual(names.map(() => '2'))
})
