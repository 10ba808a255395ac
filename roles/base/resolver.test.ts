import { beforeEach, expect, test } from 'vitest'
import { seedDate } from '../../engine/provider/apt-sources.ts'
import { present } from '../../engine/resource/resource.ts'
import { assertResourceContract, probeState } from '../../engine/resources/testing/contract.ts'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { resolver } from './resolver.ts'

const root = usePrivateRoot()
const home = resolver('nameserver 192.0.2.53\n')
const pods = '/var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes'

beforeEach(() =>
  root()
    .sh(`cd /usr/local/bin
printf '#!/bin/sh\nexit 1\n' | tee pidof >systemctl; chmod 0755 pidof systemctl
mkdir -p ${pods}/coredns ${pods}/app
umount /etc/resolv.conf 2>/dev/null || :; rm -f /etc/resolv.conf
printf 'search campus.example\nnameserver 198.51.100.53\n' | tee /etc/resolv.conf >${pods}/coredns/resolv.conf
echo 'nameserver 10.96.0.10' >${pods}/app/resolv.conf
touch -d ${seedDate.toISOString()} /etc/resolv.conf`)
    .then(() => undefined),
)

test("replaces another network's name server on the host and in the pods that use it", async () => {
  const outdated = present('search campus.example; nameserver 198.51.100.53')
  expect(await probeState(root(), home)).toEqual(outdated)
  expect(home.health?.findOutage(outdated, 'cp')?.state).toContain('this machine now has nameserver 192.0.2.53')
  await assertResourceContract(root(), { wish: home })
  expect(await root().sh(`cat /etc/resolv.conf ${pods}/coredns/resolv.conf ${pods}/app/resolv.conf`)).toBe(
    'nameserver 192.0.2.53\nnameserver 192.0.2.53\nnameserver 10.96.0.10',
  )
  expect(await probeState(root(), resolver('nameserver 203.0.113.53\n'))).toEqual(present('nameserver 192.0.2.53'))
})

test('leaves a file alone that was edited', async () => {
  await root().sh('echo options ndots:1 >>/etc/resolv.conf')
  expect(await probeState(root(), home)).toEqual(present(null))
})
