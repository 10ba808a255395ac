/** Bugs that were reported to Ansible and pyinfra, about apt, systemd, cron and sudo, do not show on a native host. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { connectSsh } from '../../engine/connection/ssh.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { resources as r } from '../../engine/resources/catalogue.ts'
import { demoRepositories } from '../../engine/resources/testing/debs.ts'
import { failureOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { sh } from '../../engine/shell/sh.ts'
import { startRealHost } from '../support/law-host.ts'

const { host, endpoint, remove } = await startRealHost('debian', 'cron')
beforeAll(() => host.sh(demoRepositories))
afterAll(remove)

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

describe('a resource converges as predicted', () => {
  test.each<[report: string, given: string, declared: AnyResource, holds: string]>([
    ['ansible#57416, a virtual package', ':', r.aptPackages(['awk']), 'command -v awk'],
    [
      'ansible#28907, a declared package that came as a dependency',
      'apt-get -qq install demo-tool; dpkg -P demo-tool',
      r.aptPackages(['demo-lib']),
      'apt-get -qq autoremove; dpkg -s demo-lib',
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
    [
      'pyinfra#325, a unit of another type',
      unit('srv-g.automount', '[Automount]\nWhere=/srv/g\n[Install]\nWantedBy=multi-user.target'),
      r.systemdUnit({ name: 'srv-g.automount', enabled: true }),
      'systemctl is-enabled srv-g.automount',
    ],
  ])('%s', async (_, given, declared, holds) => {
    await host.sh(given)
    await runAsPredicted(host, declared)
    expect(await host.sh(`if { ${holds}; } >&2; then echo holds; fi`)).toBe('holds')
  })
})

describe('apt', () => {
  const installed = (pattern: string) =>
    host.sh(sh`dpkg-query -W -f='\${db:Status-Abbrev}\${binary:Package}\n' ${pattern} | sed -n 's/^.i //p'`)

  test('ansible-modules-core#1258, an unknown name with a dot is no regular expression', async () => {
    const before = await installed('demo-*')
    for (const resource of [r.aptPackages(['demo.']), r.aptHold(['demo.'])])
      expect(JSON.stringify(await failureOf(host, [resource]))).toContain('Unable to locate package demo.')
    expect([await installed('demo-*'), await host.sh('apt-mark showhold')]).toEqual([before, ''])
  })

  describe('ansible#24846, a second architecture', () => {
    beforeAll(() =>
      host.sh(`dpkg --add-architecture i386; mkdir -p /srv/multi/tree/DEBIAN; cd /srv/multi
for arch in $(dpkg --print-architecture) i386; do
  printf '%s\\n' 'Package: multi' 'Version: 1' "Architecture: $arch" 'Multi-Arch: same' 'Maintainer: lab' \\
    'Description: test' >tree/DEBIAN/control
  dpkg-deb --build tree $arch.deb
  printf '%s\\n' "$(cat tree/DEBIAN/control)" "Filename: ./$arch.deb" "Size: $(stat -c %s $arch.deb)" \\
    "SHA256: $(sha256sum $arch.deb | cut -c 1-64)" '' >>Packages
done
echo 'deb [trusted=yes] file:/srv/multi ./' >/etc/apt/sources.list.d/multi.list; apt-get -qq update`),
    )
    const installBoth = () => host.sh('apt-get -qq install multi multi:i386; apt-mark auto multi:i386')

    test('is installed and removed by its name, beside the first', async () => {
      await runAsPredicted(host, r.aptPackages(['multi']))
      const sha256 = (await host.sh('sha256sum /srv/multi/i386.deb')).slice(0, 64)
      const deb = { url: 'file:///srv/multi/i386.deb', sha256 }
      for (const wanted of ['multi:i386', { name: 'multi:i386', version: '1', deb }]) {
        await runAsPredicted(host, r.aptPackages([wanted]))
        expect((await installed('multi')).split('\n')).toHaveLength(2)
        await runAsPredicted(host, r.aptPackagesAbsent(['multi:i386']))
        expect(await installed('multi')).toMatch(/^multi:(?!i386)\w+$/)
      }
    })

    test('has its own mark', async () => {
      await installBoth()
      expect(await runAsPredicted(host, r.aptPackages(['multi']))).toEqual([])
      await runAsPredicted(host, r.aptPackages(['multi:i386']))
      expect(await host.sh('apt-mark showauto multi:i386')).toBe('')
    })

    test('is removed with the plain name', async () => {
      await installBoth()
      await runAsPredicted(host, r.aptPackagesAbsent(['multi']))
      expect(await installed('multi*')).toBe('')
    })
  })

  test('ansible#48352, a repository with another origin names the command that accepts it', async () => {
    const publish = (origin: string, date: string) =>
      host.sh(
        `cd /srv/debs/stable; sed -i '/^Origin/d; s/^Date.*/Origin: ${origin}\\nDate: '"$(date -Rud '${date}')/" Release`,
      )
    await host.sh("sed -i 's/file:/copy:/' /etc/apt/sources.list; rm /var/lib/apt/lists/*Release")
    await publish('old', '-2 min')
    await host.sh('apt-get -qq update')
    await publish('new', '-1 min')
    const { cause, next = '' } = (await failureOf(host, r.aptUpgrade())) ?? {}
    expect(cause).toContain("changed its 'Origin' value")
    await host.sh(/`(apt-get .*)`/.exec(next)?.[1] ?? `echo '${next}' >&2; false`)
    expect(await failureOf(host, r.aptUpgrade())).toBeUndefined()
  })
})

describe('systemd', () => {
  const own = (name: string, content: string) => r.file({ path: `/etc/systemd/system/${name}`, content })

  test.each<[string, (text: string) => readonly AnyResource[]]>([
    ['h', unitFile => [r.systemdUnit({ name: 'h', unitFile, enabled: true })]],
    ['i', text => [own('i.service', text), r.systemdUnit({ name: 'i', enabled: true })]],
  ])('ansible#59813, the links of %s follow its section Install', async (name, declare) => {
    for (const targets of [['multi-user'], ['graphical', 'multi-user'], ['timers']]) {
      await host.converge(declare(`${sleeps}WantedBy=${targets.map(target => `${target}.target`).join(' ')}\n`))
      const links = await host.sh(`cd /etc/systemd/system; ls */${name}.service`)
      expect(links.match(/^[\w-]+/gm)).toEqual(targets)
    }
    expect(await runAsPredicted(host, ...declare(`${sleeps}WantedBy=timers.target\n`))).toEqual([])
  })

  test('ansible#20621, an instance of a template that the role writes, and changes', async () => {
    for (const days of [1, 2]) {
      const template = own('j@.service', wanted.replace('1d', `${days}d`))
      const instance = r.systemdUnit({ name: 'j@one', enabled: true, running: true, freshAfter: [template] })
      await runAsPredicted(host, template, instance)
      expect(await host.sh('ps -o args= $(systemctl show -P MainPID j@one)')).toBe(`sleep ${days}d`)
    }
    expect(() => r.systemdUnit({ name: 'j@', unitFile: wanted })).toThrow('is a template')
  })

  test.each([
    ['fails', 'ExecStart=false'],
    ['is a oneshot', 'Type=oneshot\nExecStart=true'],
  ])('pyinfra#1154, a service that ends at once because it %s points to its log', async (_, lines) => {
    const service = r.systemdUnit({ name: 'k', unitFile: `[Service]\n${lines}\n`, running: true })
    const failure = await failureOf(host, [service])
    expect(JSON.stringify(failure)).toContain('journalctl -u k.service')
  })
})

test('ansible#70794 and ansible#75181, cron jobs with any letters, each with its own MAILTO', async () => {
  const job = (name: string, MAILTO: string) =>
    r.cronJob({ name, schedule: '@reboot', run: `echo "año 日本 <$MAILTO>" >/tmp/${name}-ñ`, env: { MAILTO } })
  await runAsPredicted(host, job('loud', 'ana@example.org'), job('quiet', ''))
  await host.sh('systemctl stop cron; rm -f /run/crond.reboot; systemctl start cron')
  await expect
    .poll(() => host.sh('cat /tmp/loud-ñ /tmp/quiet-ñ'), { timeout: 15_000 })
    .toBe('año 日本 <ana@example.org>\naño 日本 <>')
})

describe('sudo', () => {
  const password = ` a'b"c $(d) \\e;ñ!`
  beforeAll(() => host.sh(sh`useradd ana; printf '%s\n' ${`ana:${password}`} | chpasswd`))

  async function logIn(rules: string, sudoPassword?: Secret): Promise<string> {
    await host.sh(sh`echo ${rules} >/etc/sudoers.d/ana`)
    const connection = await connectSsh('debian', { ...endpoint, user: 'ana' }, { sudoPassword })
    onTestFinished(() => connection.close())
    return String((await connection.exec('id -un; cat', { stdin: 'input', timeoutSeconds: 30 })).stdout)
  }

  test('pyinfra#418, a password with special characters', async () => {
    expect(await logIn('ana ALL=(ALL) ALL', new Secret(password))).toBe('root\ninput')
  })

  test.each([
    ['no-sudo', undefined],
    ['sudo-refused', new Secret(password)],
  ])('ansible#72111, a rule for one command is %s, and no timeout', async (code, sudoPassword) => {
    await expect(logIn('ana ALL=(ALL) NOPASSWD: /bin/su - debian', sudoPassword)).rejects.toMatchObject({
      failure: { code, cause: expect.stringMatching(/password is required|not allowed to execute/) },
    })
  })

  test('ansible#70864, invalid rules are shown and not installed; a name that sudo skips is refused', async () => {
    const rules = (content: string, name = 'ruiz') => [
      r.file({ path: `/etc/sudoers.d/${name}`, content, mode: '0440', validate: 'visudo -cf "$file"' }),
    ]
    expect(JSON.stringify(await failureOf(host, rules('ana ALL=(ALL\n')))).toContain('syntax error')
    expect(await host.sh('ls -A /etc/sudoers.d')).not.toContain('ruiz')
    expect(() => rules('', 'ana.ruiz')).toThrow('sudo would ignore /etc/sudoers.d/ana.ruiz')
  })
})
