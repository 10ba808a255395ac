/** Debian's PHP, Samba, systemd and cron read what a role writes; and bugs reported to Ansible and pyinfra do not show. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { resources as r } from '../../engine/resources/catalogue.ts'
import { demoRepositories } from '../../engine/resources/testing/debs.ts'
import { obeysLaws } from '../../engine/resources/testing/laws.ts'
import { refusalOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { sh } from '../../engine/shell/sh.ts'
import { startRealHost } from '../support/law-host.ts'

const { host, remove } = await startRealHost('debian', 'php-cli samba-common-bin')
afterAll(remove)

test('cron runs a command with %, backslashes and a secret as a shell would', async () => {
  const run = String.raw`printf '%s|' 100% 'a\%b' 'c\\d' 'e\f' "$TOKEN" "$(id -un)" >/tmp/job`
  const job = r.cronJob({ name: 'job', schedule: '@reboot', user: 'debian', run, env: { TOKEN: new Secret(' a"b%') } })
  expect(await refusalOf(host, job)).toBe('prerequisite-missing')
  await runAsPredicted(host, r.aptPackages(['cron']), job)
  await host.sh('systemctl stop cron; rm -f /run/crond.reboot; systemctl start cron')
  await expect
    .poll(() => host.sh('cat /tmp/job'), { timeout: 15_000 })
    .toBe(String.raw`100%|a\%b|c\\d|e\f| a"b%|debian|`)
  await obeysLaws(host, {
    wish: r.cronJob({ name: 'other', schedule: '0 3 * * sun', run }),
    undo: r.cronJobAbsent('other'),
  })
})

test.each([
  {
    path: '/etc/php/8.2/cli/php.ini',
    edits: [
      { section: 'PHP', key: 'upload_max_filesize', value: '64M' },
      { section: 'Date', key: 'date.timezone', value: 'Europe/Madrid' },
    ],
    read: `php -r 'echo ini_get("upload_max_filesize"), "\n", ini_get("date.timezone");'`,
    lines: ['< upload_max_filesize = 2M', '> upload_max_filesize = 64M', '> date.timezone = Europe/Madrid'],
  },
  {
    path: '/etc/samba/smb.conf',
    edits: [
      { section: 'homes', key: 'read only', value: 'No' },
      { section: 'lab', key: 'path', value: '/srv' },
    ],
    read: "testparm -s --section-name homes --parameter-name 'read only'; testparm -s --section-name lab --parameter-name path",
    lines: ['<    read only = yes', '>    read only = No', '> [lab]', '>    path = /srv'],
  },
  {
    path: '/lib/systemd/system/ssh.service',
    edits: [
      { section: 'Service', key: 'Restart', value: 'always' },
      { section: 'Service', key: 'Nice', value: '5' },
    ],
    read: 'systemctl daemon-reload; systemctl show -P Restart ssh; systemctl show -P Nice ssh',
    lines: ['< Restart=on-failure', '> Restart=always', '> Nice=5'],
  },
])('$path: the program reads the new values, and all other bytes are equal', async ({ path, edits, read, lines }) => {
  await runAsPredicted(host, r.editFile({ path, edits, backup: true }))
  expect((await host.sh(read)).split('\n')).toEqual(edits.map(({ value }) => value))
  expect((await host.sh(`diff ${path}~ ${path} | grep -v '^[0-9-]'`)).split('\n')).toEqual(lines)
})

const unit = (name: string, text: string) => sh`echo ${text} >/lib/systemd/system/${name}; systemctl daemon-reload`
const sleeps = '[Service]\nExecStart=sleep 1d\n[Install]\n'
const wanted = `${sleeps}WantedBy=multi-user.target\n`
const socket = (name: string) =>
  unit(`${name}.socket`, `[Socket]\nListenStream=/run/${name}\n[Install]\nWantedBy=sockets.target`)
const sysv =
  '#!/bin/sh\n### BEGIN INIT INFO\n# Provides: old\n# Default-Start: 2 3 4 5\n# Default-Stop: 0 1 6\n### END INIT INFO'
/** Installs demo-port with one more maintainer script. */
const withScript = (name: string, text: string) => `cd $(mktemp -d); dpkg-deb -R /srv/debs/stable/demo-port_1.deb tree
printf '#!/bin/sh\\n${text}\\n' >tree/DEBIAN/${name}; chmod 755 tree/DEBIAN/${name}; dpkg-deb -b tree; dpkg -i tree.deb || :`

describe('public bug reports', () => {
  beforeAll(() => host.sh(demoRepositories))
  test.each<[report: string, given: string, declared: AnyResource, holds: string]>([
    ['ansible#57416, a virtual package', ':', r.aptPackages(['awk']), 'command -v awk'],
    [
      'ansible#28907, a declared package that came as a dependency',
      'apt-get -qq install demo-tool; dpkg -P demo-tool',
      r.aptPackages(['demo-lib']),
      'apt-get -qq autoremove; dpkg -s demo-lib',
    ],
    [
      'ansible#9582, purging a removed package',
      `${withScript('postrm', 'true')}; dpkg -r demo-port`,
      r.aptPackagesAbsent(['demo-port']),
      '! dpkg -s demo-port',
    ],
    [
      'ansible#81154, removing a half-configured package',
      withScript('postinst', 'false'),
      r.aptPackagesAbsent(['demo-port']),
      '! dpkg -s demo-port',
    ],
    [
      'ansible#18959, stopping a unit that is activating',
      `${unit('loop.service', '[Service]\nType=notify\nExecStart=sleep 1d')}; systemctl start --no-block loop`,
      r.systemdUnit({ name: 'loop', running: false }),
      'systemctl is-active loop | grep -x inactive',
    ],
    [
      'ansible#72451, enabling what is enabled until the next boot',
      `${unit('a.service', wanted)}; systemctl enable --runtime a`,
      r.systemdUnit({ name: 'a', enabled: true }),
      'systemctl is-enabled a | grep -x enabled',
    ],
    [
      'ansible#75542, disabling it',
      `${unit('b.service', wanted)}; systemctl enable --runtime b`,
      r.systemdUnit({ name: 'b', enabled: false }),
      '! systemctl is-enabled b',
    ],
    [
      'ansible#75538, an alias',
      `${unit('c.service', `${wanted}Alias=alias.service`)}; systemctl enable --now c`,
      r.systemdUnit({ name: 'alias', enabled: false, running: false }),
      '! systemctl is-enabled c && ! systemctl is-active c',
    ],
    [
      'ansible#75464, only an Alias to install',
      unit('d.service', `${sleeps}Alias=dd.service`),
      r.systemdUnit({ name: 'd', enabled: true }),
      'test -L /etc/systemd/system/dd.service',
    ],
    [
      'ansible#76453, an indirect unit',
      `${socket('e')}; ${unit('e.service', `${sleeps}Also=e.socket`)}`,
      r.systemdUnit({ name: 'e', enabled: true }),
      'systemctl is-enabled e.socket',
    ],
    [
      'ansible#18687, a SysV script',
      sh`echo ${sysv} >/etc/init.d/old; chmod +x /etc/init.d/old; systemctl daemon-reload`,
      r.systemdUnit({ name: 'old', enabled: true }),
      'ls /etc/rc2.d/S??old',
    ],
    [
      'pyinfra#1161, a listening socket',
      `${socket('f')}; ${unit('f.service', sleeps)}`,
      r.systemdUnit({ name: 'f.socket', running: true }),
      'test -S /run/f',
    ],
  ])('%s', async (_, given, declared, holds) => {
    await host.sh(given)
    await runAsPredicted(host, declared)
    expect(await host.sh(`if { ${holds}; } >&2; then echo holds; fi`)).toBe('holds')
  })
})
