import assert from 'node:assert'
import { afterAll, beforeAll, expect } from 'vitest'
import type { AnyResource } from '../../engine/resource/resource.ts'
import * as catalogue from '../../engine/resources/index.ts'
import { assertResourceContract, probeState } from '../../engine/resources/testing/contract.ts'
import { quote } from '../../engine/shell/quote.ts'
import { useHosts } from '../support/hosts-fixture.ts'
import { RealHost } from '../support/law-host.ts'
import { figure, say } from '../support/log.ts'
import { step } from '../support/step.ts'
import { until } from '../support/until.ts'

/**
 * The resources that need systemd, a kernel or a package archive, on a real host: they obey the five laws, and check
 * mode predicts what the run does. Needs root; `npm run e2e -- laws`.
 */
const {
  aptHold,
  aptHoldAbsent,
  aptPackages,
  aptPackagesAbsent,
  directory,
  file,
  hostname,
  hostsEntries,
  kernelModules,
} = catalogue
const { kernelModulesAbsent, mount, mountAbsent, nfsExport, nfsExportAbsent, swapOff, sysctl, sysctlAbsent } = catalogue
const { systemdUnit, systemdUnitAbsent } = catalogue

const lab = useHosts('laws', () => ({ one: { memory: '1G', cpus: 2 } }))
let reached: RealHost | undefined

/** A program that logs the version of the file that it has read, and starts slowly, as real ones do. */
const readerUnit = `[Unit]
Description=reads one file
[Service]
Type=notify
NotifyAccess=all
ExecStart=/bin/sh -c 'cp /etc/reader.conf /run/reader.saw; systemd-notify --ready; exec sleep infinity'
[Install]
WantedBy=multi-user.target
`
const reader = (content: string): readonly AnyResource[] => {
  const conf = file({ path: '/etc/reader.conf', content })
  return [conf, systemdUnit({ name: 'reader', unitFile: readerUnit, enabled: true, running: true, freshAfter: [conf] })]
}
const outcome = (word: string) => ['file /etc/reader.conf', 'systemd-unit reader.service'].map(of => `${of}: ${word}`)

async function timed<T>(work: () => Promise<T>): Promise<[T, number]> {
  const began = performance.now()
  return [await work(), (performance.now() - began) / 1000]
}

let host: RealHost

beforeAll(async () => {
  host = await RealHost.reach('one', await lab.find('one'))
  reached = host
})

const invocation = () => host.sh('systemctl show --value -p InvocationID reader')

step('kernel: modules, settings, name, swap', async () => {
  await assertResourceContract(host, {
    wish: kernelModules(['overlay', 'br_netfilter'], { name: 'lab' }),
    undo: kernelModulesAbsent('lab'),
  })
  const unheardOf = kernelModules(['no_such_module'], { name: 'none' })
  const error = await unheardOf.apply(host.writer, await probeState(host, unheardOf)).catch(error => error)
  assert(String(error.failure?.stderr).includes('no_such_module'), 'a missing module is named')
  await assertResourceContract(host, {
    wish: sysctl({ 'net.ipv4.ip_forward': 1, 'vm.swappiness': 17 }, { name: '90-lab' }),
  })
  const asItIs = await host.sh('cat /proc/sys/kernel/panic')
  const same = sysctl({ 'kernel.panic': asItIs }, { name: '91-lab' })
  await assertResourceContract(host, { wish: same, undo: sysctlAbsent('91-lab') })
  await assertResourceContract(host, { wish: hostsEntries([{ address: '127.0.1.1', names: ['renamed', 'one'] }]) })
  await assertResourceContract(host, { wish: hostname('renamed') })
  await host.sh('fallocate -l 8M /swap; chmod 0600 /swap; mkswap /swap; swapon /swap')
  await assertResourceContract(host, { wish: swapOff() })
})

step('a unit: laws, restart as state, and a run that was killed before the restart', async () => {
  await host.converge([file({ path: '/etc/reader.conf', content: 'one' })])
  await assertResourceContract(host, { wish: reader('one')[1] as AnyResource, undo: systemdUnitAbsent('reader') })
  expect((await host.converge(reader('two'))).outcomes, 'outcome of the first run').toEqual(outcome('changed'))
  const began = await invocation()
  expect((await host.converge(reader('two'))).outcomes, 'the second').toEqual(outcome('ok'))
  expect(await invocation(), 'the process').toEqual(began)

  const predicted = await host.converge(reader('three'), true)
  expect(predicted.outcomes, 'outcome predicted by check').toEqual(outcome('would-change'))
  expect((await host.converge(reader('three'))).changes, 'actual and predicted changes').toEqual(predicted.changes)
  expect(await host.sh('cat /run/reader.saw'), 'version that the program has read').toBe('three')

  // The state after a run that was killed after its upload.
  await host.sh('printf four >/etc/reader.conf')
  const [conf, unit] = (await host.converge(reader('four'))).outcomes
  expect([conf, unit], 'outcomes of the run after a killed one').toEqual([outcome('ok')[0], outcome('changed')[1]])
  expect(await host.sh('cat /run/reader.saw'), 'version that the program has read').toBe('four')

  const beforeEdit = await invocation()
  await host.sh('printf edited >/etc/reader.conf')
  expect((await host.converge(reader('four'))).outcomes, 'outcomes after a manual edit').toEqual(outcome('changed'))
  assert((await invocation()) !== beforeEdit, 'the restart that is reported has happened')
})

step('a unit that was restarted by hand or at boot counts as current, by its start time', async () => {
  // Times are compared in whole seconds, and equal ones count as older.
  await host.sh('sleep 1.1; systemctl restart reader')
  expect((await host.converge(reader('four'))).outcomes, 'outcome after a restart by hand').toEqual(outcome('ok'))
  await host.sh('rm -r /run/andamio/fresh')
  expect((await host.converge(reader('four'))).outcomes, 'outcome without a marker, as after a boot').toEqual(
    outcome('ok'),
  )
})

step('a unit that fails to start reports the reason, and a mask is removed', async () => {
  await host.sh(
    'systemctl stop reader; systemctl disable reader; rm /etc/systemd/system/reader.service; systemctl mask reader',
  )
  expect((await host.converge([...reader('five')])).outcomes, 'from masked').toEqual(outcome('changed'))
  // A mask until the next boot overrides a package's unit, but not one in /etc.
  await host.sh(
    `printf '%b' '[Service]\\nExecStart=/bin/sleep infinity\\n' >/usr/lib/systemd/system/lent.service
        systemctl daemon-reload; systemctl mask --runtime lent`,
  )
  const lent = systemdUnit({ name: 'lent', running: true })
  expect((await host.converge([lent])).outcomes, 'outcome with a runtime mask').toEqual([
    'systemd-unit lent.service: changed',
  ])
  expect((await host.sh('systemctl is-active lent')).trim(), 'the unit').toBe('active')
  const broken = systemdUnit({
    name: 'broken',
    running: true,
    unitFile: '[Service]\nExecStart=/bin/sh -c "echo because >&2; exit 3"\nType=oneshot\n',
  })
  const error = await host.converge([broken]).catch(error => error)
  assert(
    String(error.failure?.stderr).includes('because'),
    `the error contains its journal: ${JSON.stringify(error.failure)}`,
  )
})

step('a service reloads a valid configuration, and keeps running with an invalid one', async () => {
  const site = (text: string, validate?: string) => {
    const conf = file({ path: '/etc/nginx/conf.d/site.conf', content: text, ...(validate && { validate }) })
    const reload = { running: true, freshAfter: [conf], reload: true, validate: 'nginx -t' }
    return [aptPackages(['nginx'], { starts: ['nginx'] }), conf, systemdUnit({ name: 'nginx', ...reload })]
  }
  const answers = () => host.sh('curl -s http://127.0.0.1:8081/ || :')
  const server = (says: string) => `server { listen 8081; return 200 "${says}"; }\n`
  await host.converge(site(server('one')))
  expect(await answers(), 'its answer').toBe('one')
  const main = () => host.sh('systemctl show --value -p MainPID nginx')
  const before = await main()
  const predicted = await host.converge(site(server('two')), true)
  expect((await host.converge(site(server('two')))).changes, 'actual and predicted changes').toEqual(predicted.changes)
  expect([await answers(), await main()], 'its answer, and its main process').toEqual(['two', before])
  expect(
    new Set((await host.converge(site(server('two')))).outcomes.map(one => one.split(': ')[1])).size,
    'outcomes',
  ).toBe(1)

  const error = await host.converge(site('server { lisen 80; }\n')).catch(error => error)
  assert(String(error.failure?.stderr).includes('unknown directive "lisen"'), 'the error contains the message of nginx')
  expect([await answers(), await main()], 'its answer, and its main process').toEqual(['two', before])
  // nginx can only test a complete configuration, so the candidate is included in a temporary one.
  const whole = 'printf "events {} http { include %s; }" "$file" >/run/candidate.conf; nginx -t -c /run/candidate.conf'
  await host.converge(site(server('two')))
  await host.converge(site('server { lisen 80; }\n', whole)).catch(() => undefined)
  expect(await host.sh('nginx -t 2>&1 | tail -1 | grep -c successful'), 'valid configurations on the disk').toBe('1')
})

step("a unit file of ours overrides a package's, and can be removed again", async () => {
  const unit = (says: string) => `[Service]\nExecStart=/bin/sh -c 'echo ${says} >/run/fronted; exec sleep infinity'\n`
  const packaged = '/usr/lib/systemd/system/fronted.service'
  await host.sh(`printf '%s' ${quote(unit('theirs'))} >${packaged}; systemctl daemon-reload; systemctl start fronted`)
  const runs = (wished: string) =>
    host.sh(`for _ in $(seq 100); do grep -qx ${wished} /run/fronted && break; sleep 0.1; done; cat /run/fronted`)
  const ours = systemdUnit({ name: 'fronted', running: true, unitFile: unit('ours') })
  expect((await host.converge([ours])).outcomes, 'outcome of the first run').toEqual([
    'systemd-unit fronted.service: changed',
  ])
  expect(await runs('ours'), 'what runs').toBe('ours')
  expect((await host.converge([ours])).outcomes, 'the second').toEqual(['systemd-unit fronted.service: ok'])
  await host.converge([systemdUnitAbsent('fronted')])
  await host.converge([systemdUnit({ name: 'fronted', running: true })])
  expect(await runs('theirs'), 'unit that runs without ours').toBe('theirs')
})

step('a mount, also one whose server is gone', async () => {
  const wish = (size: string) => mount({ what: 'tmpfs', where: '/mnt/a-b', type: 'tmpfs', options: [`size=${size}`] })
  await assertResourceContract(host, { wish: wish('4m'), undo: mountAbsent('/mnt/a-b') })
  const reloads = () => host.sh("journalctl -b _PID=1 -o cat | grep -c '^Reloading' || :")
  const before = await reloads()
  await host.converge([wish('4m')])
  expect(await reloads(), 'reloads of all units by systemd, which a new unit does not need').toEqual(before)
  expect((await host.converge([wish('8m')])).outcomes, 'another size').toEqual(['mount /mnt/a-b: changed'])
  expect(await host.sh('df --output=size /mnt/a-b | tail -1 | tr -d " "'), 'its size').toBe('8192')
  await host.sh('umount /mnt/a-b; mount -t ramfs other /mnt/a-b')
  expect((await host.converge([wish('8m')])).outcomes, 'outcome over another mount').toEqual([
    'mount /mnt/a-b: changed',
  ])
})

const share: readonly AnyResource[] = [
  aptPackages(['nfs-kernel-server'], { starts: ['nfs-server'] }),
  directory({ path: '/srv/share', owner: 10001, mode: '0770' }),
  nfsExport({
    path: '/srv/share',
    to: ['127.0.0.1', '10.9.0.0/24'],
    options: ['rw', 'sync', 'all_squash', 'anonuid=10001'],
  }),
  systemdUnit({ name: 'nfs-server', enabled: true, running: true }),
]
step('packages from the archive, a unit that they start, an export: check predicts what happens', async () => {
  const predicted = await host.converge(share, true)
  const [done, seconds] = await timed(() => host.converge(share))
  say(`nfs-kernel-server, with package lists: ${Math.round(seconds)} s`)
  expect(done.changes, 'actual and predicted changes').toEqual(predicted.changes)
  expect(
    new Set((await host.converge(share)).outcomes.map(one => one.split(': ')[1])).size,
    'number of different outcomes',
  ).toBe(1)
  const export1 = nfsExport({ path: '/mnt', to: ['10.9.0.7'], options: ['ro', 'fsid=7'] })
  await assertResourceContract(host, { wish: export1, undo: nfsExportAbsent('/mnt') })
  await host.sh('exportfs -u 127.0.0.1:/srv/share')
  expect((await host.converge(share)).outcomes[2], 'outcome after an export was removed by hand').toBe(
    'nfs-export /srv/share: changed',
  )
  await assertResourceContract(host, { wish: aptHold(['nfs-common']), undo: aptHoldAbsent(['nfs-common']) })
  await assertResourceContract(host, { wish: aptPackages(['tree', 'less']), undo: aptPackagesAbsent(['tree', 'less']) })
})

step('a probe does not hang on a mount whose server is gone', async () => {
  const nfs = mount({ what: '127.0.0.1:/srv/share', where: '/mnt/nfs', type: 'nfs4', options: ['hard'] })
  await host.converge([nfs])
  await host.sh('systemctl stop nfs-server')
  const [again, seconds] = await timed(() => host.converge([nfs]))
  expect(again.outcomes, 'state of the dead mount').toEqual(['mount /mnt/nfs: ok'])
  figure('time to probe a dead hard mount', seconds, { atMost: 5 }, 's')
  await host.sh('systemctl start nfs-server; systemctl stop mnt-nfs.mount')
})

const files = Array.from({ length: 30 }, (_, index) => file({ path: `/etc/lab.d/${index}`, content: `${index}` }))
const all = [
  kernelModules(['overlay', 'br_netfilter'], { name: 'lab' }),
  sysctl({ 'net.ipv4.ip_forward': 1, 'vm.swappiness': 17 }, { name: '90-lab' }),
  swapOff(),
  ...reader('five'),
  ...share,
  mount({ what: 'tmpfs', where: '/mnt/a-b', type: 'tmpfs', options: ['size=8m'] }),
  directory({ path: '/etc/lab.d' }),
  ...files,
]
const allOk = all.map(({ kind, id }) => `${kind} ${id}: ok`)
step('many resources need one round trip and few processes', async () => {
  await host.converge(all)
  const trips = host.connection.roundTrips
  const [again, seconds] = await timed(() => host.converge(all))
  expect(again.outcomes, 'outcomes of the second run').toEqual(allOk)
  figure(`round trips of ${all.length} converged resources`, host.connection.roundTrips - trips, { atMost: 1 }, '')
  figure(`time of ${all.length} converged resources`, seconds, { atMost: 2 }, 's')
})

step('after a reboot everything is unchanged, and no unit restarts because of a missing marker', async () => {
  await host.sh('systemctl poweroff --no-block')
  await host.connection.close()
  await until('the host shuts down', 60, async () => (await lab.find('one'))?.is !== 'running')
  await lab.boot()
  const booted = await RealHost.reach('one', await lab.find('one'))
  reached = booted
  await booted.sh('systemctl is-system-running --wait || :')
  expect((await booted.converge(all)).outcomes, 'outcomes of the run after a reboot').toEqual(allOk)
})

afterAll(() => reached?.connection.close())
