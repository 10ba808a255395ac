/** Debian's PHP, Samba, systemd and cron read what a role writes. */
import { afterAll, expect, test } from 'vitest'
import { resources as r } from '../../engine/resources/catalogue.ts'
import { assertResourceContract } from '../../engine/resources/testing/contract.ts'
import { refusalOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { Secret } from '../../engine/shell/secret.ts'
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
  await assertResourceContract(host, {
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
