/** What counts as working in a user's role, judged by Debian's own packages and a real systemd. */
import { afterAll, expect, test } from 'vitest'
import { resources as r } from '../../engine/resources/catalogue.ts'
import { probeState } from '../../engine/resources/testing/contract.ts'
import { asRole, failureOf, runAsPredicted, runList } from '../../engine/resources/testing/run-list.ts'
import { startRealHost } from '../support/law-host.ts'

const { host, remove } = await startRealHost('debian', 'cron python3-venv')
afterAll(remove)

function mailServer(interfaces: string) {
  const content = `compatibility_level = 3.6\ninet_protocols = ipv4\ninet_interfaces = ${interfaces}\n`
  const config = r.file({ path: '/etc/postfix/main.cf', mode: '0644', content })
  const unit = r.systemdUnit({ name: 'postfix', running: true, freshAfter: [config] })
  return asRole(r.aptPackages(['postfix']), config, unit)
}

const stateOf = (unit: string) => host.sh(`systemctl is-active ${unit} || :`)

test("a package is installed without starting its service, and the owner's policy stays", async () => {
  await host.sh("printf '#!/bin/sh\\nexit 0\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d")
  await runAsPredicted(host, r.aptPackages(['memcached'], { startServices: false }))
  expect([await stateOf('memcached'), await host.sh('cat /usr/sbin/policy-rc.d*')]).toEqual([
    'inactive',
    '#!/bin/sh\nexit 0',
  ])
  await host.sh('rm /usr/sbin/policy-rc.d; dpkg --purge memcached')
  await runAsPredicted(host, r.aptPackages(['memcached'], { startServices: false }))
  expect([await stateOf('memcached'), await host.sh('find /usr/sbin -name "policy-rc.d*"')]).toEqual(['inactive', ''])
})

test('a unit that only groups others runs only if they do', async () => {
  await runList(host, mailServer('loopback-only'))
  await host.sh('systemctl stop postfix@-')
  const unit = r.systemdUnit({ name: 'postfix', running: true })
  expect(unit.health?.findOutage(await probeState(host, { ...unit, probe: unit.health.probe }), 'h')?.state).toContain(
    'postfix@-',
  )
  expect(await runAsPredicted(host, ...mailServer('loopback-only'))).toMatchObject([
    { attribute: 'member postfix@-.service' },
  ])
  expect(await stateOf('postfix@-')).toBe('active')
  for (const _ of ['the run that breaks it', 'the next run'])
    expect(JSON.stringify(await failureOf(host, mailServer('192.0.2.77')))).toContain('postfix@-.service has failed')
  await runAsPredicted(host, ...mailServer('loopback-only'))
})

test('a purge is a loss, and the package can then be installed again', async () => {
  await runList(host, [r.aptPackagesAbsent(['postfix']), r.directoryAbsent('/etc/postfix', { recursive: true })])
  expect(await runAsPredicted(host, r.aptPackagesAbsent(['postfix'], { purge: true }))).toMatchObject([
    { loses: [{ what: 'the configuration and data of postfix' }] },
  ])
  await runList(host, mailServer('loopback-only'))
  expect(await stateOf('postfix@-')).toBe('active')
})

test.each(['no', 'always'])(
  'a service that dies just after its start fails the run, with Restart=%s',
  async restart => {
    const unitFile = `[Service]\nRestart=${restart}\nExecStart=/bin/sh -c 'sleep 1; echo no database; exit 1'\n`
    const failure = await failureOf(host, [r.systemdUnit({ name: `dies-${restart}`, running: true, unitFile })])
    expect(failure?.stderr?.at(-1)).toContain(`dies-${restart}.service has failed just after its start`)
  },
)

test('a target runs if its services do, apart from those that end or are skipped', async () => {
  const service = (name: string, text: string) => r.systemdUnit({ name, unitFile: text })
  const app = [
    service('web', '[Service]\nExecStart=/bin/sleep infinity\n'),
    service('migrate', '[Service]\nType=oneshot\nExecStart=/bin/true\n'),
    service('optional', '[Unit]\nConditionPathExists=/missing\n[Service]\nExecStart=/bin/false\n'),
    r.systemdUnit({
      name: 'app.target',
      running: true,
      unitFile: '[Unit]\nWants=web.service migrate.service optional.service\n',
    }),
  ]
  await runAsPredicted(host, ...app)
  await host.sh('systemctl stop web')
  expect(await runAsPredicted(host, ...app)).toMatchObject([{ attribute: 'member web.service' }])
})

test('cron does not go on after a failed pipe', async () => {
  const run = 'false | gzip >/tmp/new.gz && touch /tmp/replaced; yes | head -1 >/tmp/ended'
  await runAsPredicted(host, r.cronJob({ name: 'dump', schedule: '@reboot', user: 'debian', run }))
  await host.sh('systemctl stop cron; rm -f /run/crond.reboot; systemctl start cron')
  await expect.poll(() => host.sh('cat /tmp/ended'), { timeout: 15_000 }).toBe('y')
  expect(await host.sh('find /tmp -name replaced')).toBe('')
})

test('pip takes extras and ranges', async () => {
  await host.sh(`cd /srv; wheel() {
  mkdir -p $1-$2.dist-info index/$1; cd $1-$2.dist-info; touch RECORD
  printf 'Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any\\n' >WHEEL
  printf "Metadata-Version: 2.1\\nName: $1\\nVersion: $2\\n$3" >METADATA
  cd ..; python3 -m zipfile -c index/$1/$1-$2-py3-none-any.whl $1-$2.dist-info
  echo "<a href='$1-$2-py3-none-any.whl'>$1</a>" >>index/$1/index.html
}
wheel socks 1 ''; for version in 1.5 2.0; do wheel demo $version 'Provides-Extra: proxy\\nRequires-Dist: socks; extra == "proxy"\\n'; done`)
  const install = async (text: string) =>
    (await runAsPredicted(host, r.pipPackages([text], { venv: '/opt/app', index: 'file:///srv/index' }))).length
  expect([await install('demo>=1,<2'), await install('demo~=1.0'), await install('demo[proxy]==1.5')]).toEqual([
    1, 0, 1,
  ])
  expect(await host.sh('/opt/app/bin/pip freeze')).toBe('demo==1.5\nsocks==1')
})
