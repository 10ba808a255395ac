/** The settings of the shipped roles, an own role and an own play are state: applied, found by drift, and undone. It uses the installed package. */
import { join } from 'node:path'
import { beforeAll, expect } from 'vitest'
import { parse } from 'yaml'
import { installPackage } from '../../bench/roles/install.ts'
import { write } from '../../engine/testing/files.ts'
import { useLab } from '../support/lab-fixture.ts'
import { changedIds, findMispredicted, type PlaybookResult, project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useLab()

beforeAll(async () => {
  await installPackage(lab.folder, project)
  lab.program = join(lab.folder, 'node_modules/.bin/andamio')
})

const settings = parse(`
playbook: site.mjs
roles: [{ role: ./tools.mjs, on: workers }]
vars:
  containerd:
    config: |
      [plugins.'io.containerd.cri.v1.runtime']
        max_container_log_line_size = 32768
      [metrics]
        address = '127.0.0.1:1338'
  nfs-server:
    options: [async]
    exports: [{ path: /srv/datasets, options: [ro] }]
  nfs-client: { mountOptions: [rsize=32768] }
  flannel: { backend: host-gw, mtu: 1400 }
`)

write(
  join(lab.folder, 'tools.mjs'),
  `import { defineRole, resources } from 'andamio'
export default defineRole({ name: 'tools', resources: () => [resources.aptPackages(['tree'])] })`,
)

write(
  join(lab.folder, 'site.mjs'),
  `import { labPlays, playbook } from 'andamio'
await playbook('site', { summary: 'Greets at login.' }, (words, options) => {
  const { play, defineRole, resources } = words
  const motd = defineRole({ name: 'motd', resources: () => [resources.file({ path: '/etc/motd', content: 'Welcome' })] })
  return labPlays(words, options, { after: { 'Start the control plane': play('Greet', { on: 'workers', roles: [motd] }) } })
})`,
)

const configFile = '/etc/containerd/config.toml'
const readConfig = (): Promise<string> => lab.on('worker1', `cat ${configFile}; pidof containerd`)

/** What the hosts do, with a new pod of the probe: one that runs keeps its mounts and its MTU. */
async function observe() {
  await lab.kubectl('-n probe delete pod -l app=probe --grace-period=1')
  await lab.kubectl('-n probe rollout status deployment probe --timeout=180s')
  const exports = await lab.on('nfs', 'cat /var/lib/nfs/etab')
  const [rsize, mtu, route, metrics] = await Promise.all(
    [
      "grep -m 1 probe-volume /proc/mounts | grep -o 'rsize=[0-9]*'",
      "nsenter --net --target $(pidof -s probe) ip -o link show eth0 | grep -o 'mtu [0-9]*'",
      "ip route show 10.244.0.0/24 | grep -o 'dev [^ ]*'",
      "ss -Htln 'sport = 1338'",
    ].map(script => lab.on('worker1', script).then(output => output.trim())),
  )
  return {
    hasMetrics: metrics !== '',
    isAsync: /^\/mnt\/nfs-share\t.*\(rw,async,/m.test(exports),
    hasFurtherExport: /^\/srv\/datasets\t.*\(ro,/m.test(exports),
    hasMountOption: rsize === 'rsize=32768',
    hasTunnel: route === 'dev flannel.1',
    mtu,
  }
}

const playsOf = ({ events }: PlaybookResult): readonly string[] =>
  events.flatMap(event => (event.type === 'play.end' ? event.play : []))

let originalConfig: string

step('they are planned and applied, show on the hosts, and a second run changes nothing', async () => {
  originalConfig = await lab.on('worker1', `cat ${configFile}`)
  await lab.extend(settings)
  const plan = await lab.up('--check')
  expect(plan.stderr, 'the plan').toContain('async')
  const up = await lab.succeed('up', '--yes')
  expect(findMispredicted(plan, changedIds(up)), 'changes that the plan got wrong').toEqual([])
  const order = ['Start the control plane', 'Greet', 'Join the workers']
  expect(playsOf(up).filter(play => order.includes(play))).toEqual(order)
  expect(await lab.on('worker1', 'cat /etc/motd; echo; command -v tree')).toMatch(/^Welcome\n\S+tree/)
  expect(await observe()).toEqual({
    hasMetrics: true,
    isAsync: true,
    hasFurtherExport: true,
    hasMountOption: true,
    hasTunnel: false,
    mtu: 'mtu 1400',
  })
  expect(changedIds(await lab.succeed('up')), 'changes of a second run').toEqual([])
})

step('a configuration that containerd refuses leaves the old file, and the daemon runs on', async () => {
  const config = "[plugins.'io.containerd.cri.v1.runtime'.containerd]\ndefault_runtime_name = 'kata'"
  await lab.extend({ ...settings, vars: { ...settings.vars, containerd: { config } } })
  const before = await readConfig()
  const refused = await lab.up('--limit', 'worker1')
  expect(refused.exit, 'exit status').not.toBe(0)
  expect(refused.stderr).toMatch(/no\s+corresponding\s+runtime/)
  expect(await readConfig()).toBe(before)
})

step('another network for the pods is refused', async () => {
  await lab.extend({ ...settings, vars: { ...settings.vars, flannel: { subnet: '10.42.0.0/16' } } })
  const refused = await lab.up()
  expect([refused.end?.failure?.code, changedIds(refused)]).toEqual(['pod-subnet-differs', []])
})

step('drift finds their removal by hand, and up repairs it', async () => {
  await lab.extend(settings)
  const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'
  await Promise.all([
    lab.on('worker1', `sed -i /max_container_log_line_size/d ${configFile}; rm /etc/motd; dpkg --remove tree`),
    lab.on(
      'nfs',
      'cd /etc/exports.d; rm srv-datasets.exports; sed -i s/async/sync/g mnt-nfs-share.exports; exportfs -ra',
    ),
    lab.on(
      'cp',
      `${kubectl} patch pv probe-volume --patch '{ "spec": { "mountOptions": ["hard"] } }'
${kubectl} -n kube-flannel get configmap flannel -o yaml | sed 's/host-gw/vxlan/; s/, "mtu": 1400//' | ${kubectl} replace -f -`,
    ),
  ])
  const edited = [
    'cluster manifest ConfigMap kube-flannel/flannel',
    'cluster manifest PersistentVolume probe-volume',
    'nfs nfs-export /mnt/nfs-share',
    'nfs nfs-export /srv/datasets',
    'worker1 apt-packages tree',
    `worker1 file ${configFile}`,
    'worker1 file /etc/motd',
  ]
  expect(changedIds(await lab.run('drift'))).toEqual(expect.arrayContaining(edited))
  expect(changedIds(await lab.succeed('up', '--yes'))).toEqual(expect.arrayContaining(edited))
})

step('without the settings, the lab is as it was', async () => {
  await lab.succeed('up', '--yes')
  expect(await lab.on('worker1', `cat ${configFile}`)).toBe(originalConfig)
  expect(await observe()).toEqual({
    hasMetrics: false,
    isAsync: false,
    hasFurtherExport: false,
    hasMountOption: false,
    hasTunnel: true,
    mtu: 'mtu 1450',
  })
})

step('after the export has moved, the old one ends', async () => {
  lab.discard()
  await lab.kubectl('-n probe delete deployment/probe pvc/probe-claim pv/probe-volume')
  await lab.on('nfs', 'cp -aT /mnt/nfs-share /srv/moved')
  await lab.extend({ vars: { 'nfs-server': { path: '/srv/moved' } } })
  await lab.succeed('up', '--yes')
  expect((await lab.on('nfs', 'cut -f 1 /var/lib/nfs/etab | sort -u')).trim()).toBe('/srv/moved')
})
