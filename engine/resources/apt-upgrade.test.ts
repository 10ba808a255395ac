import { beforeAll, beforeEach, expect, test } from 'vitest'
import type { AnyResource } from '../resource/resource.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { aptPackages, aptPackagesAbsent } from './apt-packages.ts'
import { aptAutoremove, aptUpgrade } from './apt-upgrade.ts'
import { assertResourceContract } from './testing/contract.ts'
import { demoRepositories } from './testing/debs.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

suiteNeeds('apt-get', 'curl')
const root = usePrivateRoot()
const installed = async () => (await root().sh('dpkg-query -W')).replaceAll('demo-', '').replace(/\s/g, ' ')
const installOld = () => root().sh('apt-get -qq install demo-tool=1 demo-lib=1; apt-mark auto demo-lib')

beforeAll(async () => {
  await root().sh(`rm -f /var/lib/dpkg/updates/* /var/lib/dpkg/triggers/* /etc/apt/apt.conf.d/*; ${demoRepositories}`)
})
beforeEach(async () => {
  await root().sh(': >/var/lib/dpkg/status; : >/var/lib/apt/extended_states')
})

test('an upgrade is unknown until the lists are fetched; then it names every version', async () => {
  await installOld()
  expect((await runList(root(), aptUpgrade(), true)).outcomes[1]).toBe('apt-upgrade all packages: unknown')
  await runList(root(), aptUpgrade({ only: ['demo-lib'] }))
  expect(await installed()).toBe('lib 2 tool 1')
  expect(await runAsPredicted(root(), ...aptUpgrade())).toMatchObject([
    { attribute: 'demo-extra', before: null, after: '1' },
    { attribute: 'demo-tool', before: '1', after: '2' },
  ])
})

test("upgrade and autoremove obey the laws, and keep apt's marks (ansible#66413, ansible#46314)", async () => {
  await installOld()
  await root().sh("touch -d '2 days ago' /var/lib/andamio/apt-lists")
  for (const wish of aptUpgrade()) await assertResourceContract(root(), { wish })
  expect(await root().sh('apt-mark showauto')).toBe('demo-extra\ndemo-lib')
  const list: AnyResource[] = [aptPackagesAbsent(['demo-tool']), aptAutoremove()]
  expect((await runList(root(), list, true)).outcomes[1]).toBe('apt-autoremove unused packages: unknown')
  await root().sh('dpkg --purge demo-tool')
  await assertResourceContract(root(), { wish: aptAutoremove() })
  expect(await installed()).toBe('')
})

test("an upgrade does not trust apt's cache, which misses a change of dpkg's status within one second", async () => {
  await runList(root(), aptUpgrade())
  await root().sh(`apt-get -qq install demo-lib; touch -d @1 /var/lib/dpkg/status; apt-cache gencaches
dpkg -i /srv/debs/stable/demo-lib_1.deb; touch -d @1 /var/lib/dpkg/status`)
  await runList(root(), aptUpgrade())
  expect(await installed()).toBe('lib 2')
})

test('a held package is not upgraded', async () => {
  await installOld()
  await root().sh('apt-mark hold demo-tool')
  await runList(root(), aptUpgrade())
  expect(await installed()).toBe('lib 2 tool 1')
})

test('a target release, and a downgrade on request only', async () => {
  await assertResourceContract(root(), { wish: aptPackages(['demo-lib'], { release: 'backports' }) })
  expect(await installed()).toBe('lib 3')
  const old = [{ name: 'demo-lib', version: '1' }]
  expect(await refusalOf(root(), aptPackages(old))).toBe('package-newer')
  await assertResourceContract(root(), { wish: aptPackages(old, { downgrade: true }) })
})

test('a .deb is installed with its dependencies, if it is the declared one', async () => {
  const deb = {
    url: 'file:///srv/debs/demo-app_1.deb',
    sha256: await root().sh('sha256sum /srv/debs/demo-app_1.deb | cut -c 1-64'),
  }
  const app = (version: string) => aptPackages([{ name: 'demo-app', version, deb }])
  expect(await failureOf(root(), [app('2')])).toMatchObject({ code: 'package-mismatch' })
  await assertResourceContract(root(), { wish: app('1'), undo: aptPackagesAbsent(['demo-app']) })
  expect(await installed()).toBe('lib 2')
})
