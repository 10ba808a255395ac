/**
 * `up` on existing hosts that have the repositories of Kubernetes and Docker as their install pages leave them
 * (kubernetes.io, "Installing kubeadm"; docs.docker.com, "Install Docker Engine on Debian"). Needs root.
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { addressIn, readRecord, switchAddressIndex } from '../../engine/state/subnet.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { aptPaths } from '../../mirror/apt.ts'
import { useHosts } from '../support/hosts-fixture.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { changedIds, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import { type Campus, startCampus } from '../support/second-upstream/campus.ts'
import { step } from '../support/step.ts'
import { runOn, sshConfigEntry } from '../support/system-ssh.ts'

suiteNeeds('tinyproxy')

const machines = useHosts('used', () => ({ cp: { memory: '4G', cpus: 1 }, worker: { memory: '2G', cpus: 1 } }))
const hosts = { cp: { groups: ['control-plane', 'storage', 'registry'] }, worker: { groups: ['workers'] } }
const names = Object.keys(hosts)
const at = (...path: string[]) => join(machines.folder, ...path)
let campus: Campus
afterAll(() => campus?.end())

const on = async (host: string, script: string) =>
  runOn(await machines.findRunning(host), sh`sudo -n sh -euc ${script}`, 600)

const run = (playbook: string, ...args: string[]): Promise<PlaybookResult> =>
  runPlaybook(
    playbook,
    ['--inventory', at('lab.yaml'), ...args],
    { ...campus.env, XDG_STATE_HOME: at('state'), XDG_CONFIG_HOME: at('config'), XDG_DATA_HOME: at('data') },
    campus.withoutDns,
  )

/** apt only warns of docker.list beside our file, and so does `up`. */
async function expectAptWorks(): Promise<void> {
  for (const host of names) {
    const output = await on(host, 'apt-get update --error-on=any 2>&1; apt-get check 2>&1')
    expect(output, host).not.toMatch(/^[WE]: (?!.*multiple times in \S+docker\.list)/m)
  }
}

const listFailures = ({ events }: PlaybookResult) =>
  events.flatMap(event => (event.type === 'resource.end' && event.failure ? { ...event, ...event.failure } : []))

const kubernetesList = `deb [signed-by=/etc/apt/keyrings/kubernetes-apt-keyring.gpg] https://${aptPaths.kubernetes}/ /`
/** Docker's page writes the first of these today, and wrote the second before. */
const dockerFiles = {
  cp: sh`printf '%s\n' 'Types: deb' ${`URIs: https://${aptPaths.docker}`} 'Suites: bookworm' 'Components: stable' \
    'Signed-By: /etc/apt/keyrings/docker.asc' >docker.sources`,
  worker: sh`echo ${`deb [arch=amd64 signed-by=/etc/apt/keyrings/docker.asc] https://${aptPaths.docker} bookworm stable`} >docker.list`,
}

step(
  'both hosts get the repositories by hand, and the worker the packages too',
  async () => {
    const { subnet } = readRecord(labLayout(machines.stateFolder).network) ?? assert.fail('no network')
    const addresses = [addressIn(subnet, switchAddressIndex), addressIn(subnet, switchAddressIndex + 1)] as const
    campus = await startCampus({ lab: machines.name, folder: at('campus'), addresses, cacheFolder: cacheFolder() })
    const read = (...path: string[]) => readFile(at('campus', ...path), 'utf8')
    const keyring = execFileSync('gpg', ['--dearmor'], { input: await read(aptPaths.kubernetes, 'Release.key') })
    const proxy = ['http', 'https'].map(scheme => `Acquire::${scheme}::Proxy "${campus.env.https_proxy}";`)
    const prepare = sh`echo nameserver ${addresses[0]} >/etc/resolv.conf
printf '%s\n' ${await read('ca.pem')} >>/etc/ssl/certs/ca-certificates.crt
printf '%s\n' ${proxy} >/etc/apt/apt.conf.d/10campus
mkdir -p /etc/apt/keyrings; cd /etc/apt/keyrings
echo ${keyring.toString('base64')} | base64 -d >kubernetes-apt-keyring.gpg
printf %s ${await read(aptPaths.docker, 'gpg')} >docker.asc
cd ../sources.list.d; echo ${kubernetesList} >kubernetes.list`
    for (const [host, addDocker] of Object.entries(dockerFiles)) await on(host, `${prepare}\n${addDocker}`)
    await expectAptWorks()
    await on(
      'worker',
      'DEBIAN_FRONTEND=noninteractive apt-get -qq install containerd.io kubelet kubeadm kubectl; apt-mark hold kubelet kubeadm kubectl',
    )

    const entries = names.map(async name => sshConfigEntry(name, (await machines.findRunning(name)).endpoint))
    await writeFile(at('ssh_config'), (await Promise.all(entries)).join(''))
    const inventory = {
      lab: 'used',
      provider: 'static',
      static: { sshConfig: at('ssh_config') },
      hosts,
      groups: { cluster: { children: ['control-plane', 'workers'] } },
      vars: { upstream: campus.variables, 'control-plane': { ignorePreflightErrors: ['NumCPU'] } },
    }
    await writeFile(at('lab.yaml'), JSON.stringify(inventory))
  },
  firstUp,
)

step('the plan and the run name the conflict, and apt works before and after their advice', async () => {
  const [predicted, refused] = [listFailures(await run('up', '--check')), listFailures(await run('up', '--yes'))]
  for (const failures of [predicted, refused])
    expect(failures.map(({ host, message }) => `${host} ${message}`).sort()).toEqual(
      names.map(host => `${host} /etc/apt/sources.list.d/kubernetes.list:1 already has the apt repository kubernetes`),
    )
  await expectAptWorks()
  for (const { host, next } of refused) await on(host, /`sudo (.*?)`/.exec(next ?? '')?.[1] ?? assert.fail(next))
})

step("the plan names the worker's newer containerd, and the command that removes it", async () => {
  const failures = listFailures(await run('up', '--check'))
  expect(failures).toMatchObject([{ host: 'worker', code: 'package-newer' }])
  const [command] = /apt-get remove \S+\w/.exec(failures[0]?.next ?? '') ?? assert.fail('no command')
  await on('worker', `${command} --yes`)
})

step(
  'the cluster works, and so does apt',
  async () => {
    expect(await run('up', '--yes')).toMatchObject({ exit: 0, stderr: expect.stringContaining('docker.list:1') })
    expect((await run('status')).exit).toBe(0)
    expect(changedIds(await run('up'))).toEqual([])
    await expectAptWorks()
  },
  firstUp,
)
