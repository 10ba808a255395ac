/**
 * Five popular Ansible roles, rewritten as roles of andamio (test/support/ansible/roles), with the installed package on
 * a native host. Each applies, converges, fails for a setting that kills its service, and survives removal. Needs root.
 *
 * - Redis: github.com/geerlingguy/ansible-role-redis
 * - Apache: github.com/geerlingguy/ansible-role-apache
 * - fail2ban: github.com/Oefenweb/ansible-fail2ban
 * - BIND: github.com/bertvv/ansible-role-bind
 * - Samba: github.com/bertvv/ansible-role-samba
 */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import { startNativeHosts } from '../support/native-host.ts'
import { step } from '../support/step.ts'
import { createUserProject } from '../support/user-project.ts'

interface Port {
  readonly role: string
  readonly vars: object
  /** Its service, by the name that the role uses. */
  readonly unit: string
  /** Uses the service on the host, as its clients do. */
  readonly client: string
  readonly answer: string
  /** Variables that the service cannot run with, and what it then says. */
  readonly fatal: readonly { readonly vars: object; readonly cause: string }[]
}

const password = 'c29tZSBwYXNzd29yZA=='
const secret = { secret: 'secrets.age#password' }

const ports: readonly Port[] = [
  {
    role: 'redis',
    unit: 'redis-server',
    vars: { port: 6380, password: secret, disabledCommands: ['FLUSHALL'], settings: { maxmemory: '8mb' } },
    client: `REDISCLI_AUTH=${password} redis-cli -p 6380 config get maxmemory`,
    answer: 'maxmemory\n8388608',
    fatal: [{ vars: { settings: { maxmemory: 'plenty' } }, cause: 'argument must be a memory value' }],
  },
  {
    role: 'apache',
    unit: 'apache2',
    vars: {
      port: 8080,
      removeDefaultSite: true,
      disabledConfs: ['serve-cgi-bin'],
      sites: [
        { name: 'shop.test', aliases: ['www.shop.test'], root: '/var/www/html', extra: 'Redirect /old /new' },
        { name: 'later.test', tls: { certificate: '/etc/ssl/later.pem', key: '/etc/ssl/later.key' } },
      ],
    },
    client: "curl -so /dev/null -H 'Host: www.shop.test' -w '%{redirect_url}' 127.0.0.1:8080/old",
    answer: 'http://www.shop.test/new',
    fatal: [
      { vars: { port: 22 }, cause: 'Address already in use' },
      { vars: { port: 22, reload: true }, cause: 'apache2.service: Failed with result' },
    ],
  },
  {
    role: 'fail2ban',
    unit: 'fail2ban',
    vars: { jails: { sshd: {}, shop: { port: 8080, maxretry: 7 } }, folders: { 'filter.d': 'filters' } },
    client: 'fail2ban-client get shop maxretry',
    answer: '7',
    // Debian 12 has no /var/log/auth.log.
    fatal: [{ vars: { backend: 'auto' }, cause: 'Have not found any log file' }],
  },
  {
    role: 'bind',
    unit: 'bind9',
    vars: {
      transferKeys: [{ name: 'transfer', secret }],
      zones: [
        {
          name: 'shop.test',
          nameServer: 'ns',
          networks: ['192.0.2'],
          hosts: [{ name: 'ns', ip: '192.0.2.1', aliases: ['www'] }],
        },
      ],
    },
    client: 'dig @127.0.0.1 +short www.shop.test -x 192.0.2.1',
    answer: 'ns.shop.test.\n192.0.2.1\nns.shop.test.',
    fatal: [{ vars: { log: '/var/log/missing/named.log' }, cause: 'file not found' }],
  },
  {
    role: 'samba',
    unit: 'smbd',
    vars: { shares: [{ name: 'docs', settings: { writable: 'yes' } }], users: [{ name: 'editor', password: secret }] },
    client: `smbclient //127.0.0.1/docs -U editor%${password} -c 'put /etc/hostname name' >&2; cat /srv/shares/docs/name`,
    answer: 'server',
    fatal: [
      // smbd reports that it is ready before it opens its ports.
      { vars: { settings: { 'smb ports': 22 } }, cause: 'smbd.service has failed just after its start' },
      // Its unit is then skipped, which systemctl counts as a success.
      { vars: { settings: { 'server role': 'active directory domain controller' } }, cause: 'smbd.service' },
    ],
  },
]

const [{ hosts, sshConfig, remove }, user] = await Promise.all([startNativeHosts(['server']), createUserProject()])
afterAll(remove)
afterAll(user.remove)
const [host] = hosts

cpSync(new URL('../support/ansible/roles', import.meta.url), join(user.folder, 'roles'), { recursive: true })
await user.write('filters/shop.conf', '[Definition]\nfailregex = denied <HOST>\njournalmatch = _COMM=shop\n')
await user.write('plain.yaml', `password: ${password}\n`)
await user.run('EDITOR="cp plain.yaml" andamio secrets edit secrets.age')

describe.each(ports)('$role', ({ role, unit, vars, client, answer, fatal }) => {
  const up = 'andamio up'
  function declare(changed: object = {}): Promise<void> {
    const roles = [{ role: `./roles/${role}`, vars: { ...vars, ...changed } }]
    const inventory = { lab: role, provider: 'static', static: { sshConfig }, hosts: { server: {} }, roles }
    return user.write('andamio.yaml', JSON.stringify(inventory))
  }

  async function converge(changed?: object): Promise<void> {
    await declare(changed)
    expect(await user.run(`${up} --diff`)).not.toContain(password)
    expect(await user.changes(up), 'changes of the second run').toEqual([])
  }

  async function install(): Promise<void> {
    await converge()
    expect(await host.sh(client)).toBe(answer)
  }

  step('it applies, and a second run changes nothing', install)

  step('a restart by hand is no change', async () => {
    await host.sh(`systemctl restart ${unit}`)
    expect(await user.changes(`${up} --check`)).toEqual([])
  })

  for (const { vars: setting, cause } of fatal)
    step(`every run with ${JSON.stringify(setting)} fails, and one without repairs the service`, async () => {
      await declare(setting)
      for (const _ of ['the run that breaks it', 'the next run']) await user.run(up, 70, cause)
      await install()
    })

  for (const state of ['absent', 'purged'])
    step(`it is installed again after it was ${state}`, async () => {
      await converge({ state })
      await expect(host.sh(client)).rejects.toThrow()
      await install()
    })
})
