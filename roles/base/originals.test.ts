import { expect, test } from 'vitest'
import type { AnyRole } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent } from '../../engine/resource/resource.ts'
import { file, fileAbsent } from '../../engine/resources/file.ts'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { runAsPredicted, runList } from '../../engine/resources/testing/run-list.ts'
import { containerd, containerdFiles } from '../containerd/role.ts'
import { kubernetes, kubernetesFiles } from '../kubernetes/role.ts'
import { loadBalancer, loadBalancerFiles } from '../load-balancer/role.ts'
import { registry, registryFiles } from '../registry/role.ts'
import { resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { hostsStayFact, originalsKept, type ReplacedFiles, withOriginalsRestored } from './originals.ts'
import { base, baseFiles } from './role.ts'

const root = usePrivateRoot()
const facts = { [hostsStayFact]: true }

/** A role that writes the files `a` and `b` in /etc/NAME. */
function roleNamed(role: string) {
  const paths = ['a', 'b'].map(name => `/etc/${role}/${name}`)
  const replaced: ReplacedFiles = { role, paths, wasPlayed: `[ -e /etc/${role}/old ]`, reload: `touch /run/${role}` }
  return {
    up: (content = 'lab\n'): readonly AnyResource[] => [
      ...originalsKept(viewOf({ host: 'cp', facts }), replaced),
      ...paths.map(path => file({ path, content })),
    ],
    down: withOriginalsRestored(replaced, paths.map(fileAbsent)),
    list: () =>
      root().sh(`cd /etc/${role}; for name in *; do [ ! -e $name ] || echo $(stat -c '%n %a' $name; cat $name); done`),
  }
}

test("the owner's file comes back with its mode, also after further changes, and a second uninstall leaves it", async () => {
  const { up, down, list } = roleNamed('owned')
  await root().sh('mkdir /etc/owned; echo mine >/etc/owned/a; chmod 0640 /etc/owned/a')
  expect(await runAsPredicted(root(), ...up())).toContainEqual(
    expect.objectContaining({ of: 'originals owned', attribute: '/etc/owned/a' }),
  )
  await runAsPredicted(root(), ...up('later\n'))
  await runAsPredicted(root(), down)
  expect(await list()).toBe('a 640 mine')
  await root().sh('rm /run/owned')
  expect(await runAsPredicted(root(), down)).toEqual([])
  expect(await list()).toBe('a 640 mine')
})

test("the lab's own files never count as originals", async () => {
  const { up, down, list } = roleNamed('blank')
  await root().sh('mkdir /etc/blank')
  await runList(root(), up())
  await runList(root(), up('later\n'))
  await runAsPredicted(root(), down)
  expect(await list()).toBe('')
})

test('a lab of an earlier release sees no change, and is uninstalled as before', async () => {
  const { up, down, list } = roleNamed('earlier')
  await root().sh('umask 022; mkdir /etc/earlier; cd /etc/earlier; for name in a b old; do echo lab >$name; done')
  expect(await runAsPredicted(root(), ...up())).toEqual([])
  await runAsPredicted(root(), down)
  expect(await list()).toBe('old 644 lab')
})

/** /etc/hosts gets only a block, and the other names are the lab's own. */
const needNoCopy =
  /^\/etc\/(hosts|haproxy\/lab|tmpfiles.d\/pod-network.conf|systemd\/system\/docker-registry-pull.service)$/

test.each<[string, AnyRole, ReplacedFiles]>([
  ['cp', base, baseFiles],
  ['cp', containerd, containerdFiles],
  ['cp', kubernetes, kubernetesFiles],
  ['nfs', registry, registryFiles],
  ['nfs', loadBalancer, loadBalancerFiles],
])('on %s, role %# keeps every file that it writes, before it changes anything', (host, role, { paths }) => {
  const resources = resourcesOf(role, { host, facts, vars: { installed: true } })
  const written = resources.flatMap(resource => resource.texts?.(absent) ?? []).map(({ name }) => name)
  expect(written.filter(path => !needNoCopy.test(path)).toSorted()).toEqual(paths.toSorted())
  expect(resources.find(({ kind }) => !['assertion', 'firewall'].includes(kind))?.kind).toBe('originals')
})
