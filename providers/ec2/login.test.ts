import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { knownHostLine, knownHostsName } from '../../engine/connection/known-hosts.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { type KeyPair, makeKey } from '../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../engine/connection/testing/sshd.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { endpointTo, isReachable, loginOf } from './login.ts'
import { toInstanceInfo } from './resource-info.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'sudo', 'ssh-keygen')

const home = useSharedFolder()
let bastion: Sshd
let target: Sshd
let user: KeyPair

beforeAll(async () => {
  mkdirSync(join(home, '.ssh'))
  const [host, own] = [makeKey(home, 'host'), makeKey(join(home, '.ssh'), 'id_ed25519')]
  user = own
  bastion = await startSshd(home, { host: [host], user })
  target = await startSshd(home, { host: [host], user })
  const lines = [knownHostsName('127.0.0.1', bastion.port), 'cp'].map(name => knownHostLine(name, host.publicKey))
  writeFileSync(join(home, '.ssh', 'known_hosts'), lines.join(''))
})
beforeEach(() => void vi.stubEnv('HOME', home))
afterAll(() => bastion.close())

test('jump hosts are logged in to with the keys and files of ssh, the host with those of the lab', () => {
  const login = loginOf('ubuntu', [`root@127.0.0.1:${bastion.port}`])
  const layout = labLayout('/state')
  const seen = toInstanceInfo({ InstanceId: 'i-1', PrivateIpAddress: '10.0.0.9', PublicIpAddress: '198.51.100.9' })
  const endpoint = endpointTo({ layout, login }, 'cp', seen)
  expect(endpoint).toMatchObject({ address: '10.0.0.9', user: 'ubuntu', identityFiles: [layout.loginKey] })
  expect(endpoint?.jump).toMatchObject([{ user: 'root', port: bastion.port, identityFiles: [user.file] }])
  expect(endpointTo({ layout, login: loginOf('ubuntu') }, 'cp', seen)?.address).toBe('198.51.100.9')
  expect(endpointTo({ layout, login }, 'cp', toInstanceInfo({ InstanceId: 'i-1' }))).toBeUndefined()
})

test('a jump host without a user is logged in to as the local user, or as ~/.ssh/config says', () => {
  const config = join(home, '.ssh', 'config')
  writeFileSync(config, 'Host gate.example\n  User keeper\n')
  const { user, jump } = loginOf('ubuntu', ['bastion.example', 'gate.example', 'admin@inner.example'])
  rmSync(config)
  expect([user, ...jump.map(hop => hop.user)]).toEqual(['ubuntu', userInfo().username, 'keeper', 'admin'])
})

test('the first answer of a host is awaited through its jump hosts', async () => {
  const { jump } = loginOf('root', [`127.0.0.1:${bastion.port}`])
  const knownHostsFile = join(home, '.ssh', 'known_hosts')
  const way = { port: target.port, identityFiles: [user.file], knownHostsFile, hostKeyAlias: 'cp' }
  expect(await isReachable('cp', sshEndpoint({ ...way, jump }), 20, undefined)).toBe(true)
  // A host with the wrong key must not be waited for.
  const wrongKey = isReachable('cp', sshEndpoint({ ...way, hostKeyAlias: 'nobody', jump }), 20, undefined)
  await expect(wrongKey).rejects.toMatchObject({ failure: { code: 'host-key-unknown' } })
  await target.close()
  expect(await isReachable('cp', sshEndpoint({ ...way, jump }), 1, undefined)).toBe(false)
  expect(await isReachable('cp', sshEndpoint(way), 1, undefined)).toBe(false)
})
