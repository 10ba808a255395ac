import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { useProxy } from '../../engine/connection/testing/http.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { resolverFor } from './resolver.ts'
import { aptProxy, makeSeed } from './seed.ts'
import { userModeLinux } from './uml.ts'

const folder = useEmptyFolder()
beforeEach(() => writeFiles(folder, { 'modules/7.2.0-lab/modules.builtin': 'kernel/fs/overlayfs/overlay.ko\n' }))

const seed = async (userData?: string) =>
  makeSeed({
    ...(userData === undefined ? {} : { userData }),
    host: 'cp',
    address: '10.55.3.10',
    subnet: '10.55.3.0/24',
    release: 'bookworm',
    modules: await userModeLinux(join(folder, 'linux')).listSeedEntries(),
    hostKey: { private: 'PRIVATE\n', public: 'ssh-ed25519 AAAA\n' },
    login: 'ssh-ed25519 BBBB\n',
  })

it('gives a host its name, address, keys, package sources and the lists of its kernel', async () => {
  const archive = await seed()
  const unpack = (path: string) => execFileSync('tar', ['-xOf', '-', path], { input: archive, encoding: 'utf8' })
  expect(unpack('etc/hostname')).toBe('cp\n')
  expect(unpack('etc/systemd/network/10-vec0.network')).toContain('Address=10.55.3.10/24\nGateway=10.55.3.1\n')
  expect(unpack('etc/apt/sources.list.d/debian.sources')).toMatch(/^Suites: bookworm/m)
  expect(unpack('etc/resolv.conf')).toMatch(/^nameserver (?!127\.)/m)
  expect(unpack('home/debian/.ssh/authorized_keys')).toBe('ssh-ed25519 BBBB\n')
  expect(unpack('usr/lib/modules/7.2.0-lab/modules.builtin')).toContain('overlay.ko')
})

it('gives user data only to a host with cloud-init', async () => {
  const archive = await seed('#cloud-config\n{}\n')
  const unpack = (path: string) => execFileSync('tar', ['-xOf', '-', path], { input: archive, encoding: 'utf8' })
  expect(unpack('var/lib/cloud/seed/nocloud/meta-data')).toBe('instance-id: cp\nlocal-hostname: cp\n')
  expect(unpack('var/lib/cloud/seed/nocloud/user-data')).toBe('#cloud-config\n{}\n')
  const list = (input: Buffer) => execFileSync('tar', ['-tvf', '-'], { input, encoding: 'utf8' })
  expect(list(archive)).toMatch(/^-rw------- .* var\/lib\/cloud\/seed\/nocloud\/user-data$/m)
  expect(list(await seed())).not.toContain('cloud')
})

it("makes secrets readable only for their owners: the host's key for root, the login for its user", async () => {
  const list = execFileSync('tar', ['--numeric-owner', '-tvf', '-'], { input: await seed(), encoding: 'utf8' })
  expect(list).toMatch(/^-rw------- 0\/0 .* etc\/ssh\/ssh_host_ed25519_key$/m)
  expect(list).toMatch(/^drwx------ 1000\/1000 .* home\/debian\/.ssh\/$/m)
  expect(list).toMatch(/^-rw------- 1000\/1000 .* home\/debian\/.ssh\/authorized_keys$/m)
})

it('keeps the mirror out of the proxy', async () => {
  useProxy('http://proxy.test:3128')
  const settings = execFileSync('tar', ['-xOf', '-', 'etc/apt/apt.conf.d/80-proxy'], { input: await seed() })
  expect(String(settings)).toContain('Acquire::http::Proxy::10.55.3.1 "DIRECT";')
})

it('passes on proxies that hosts can reach, one per scheme', () => {
  expect(aptProxy({ http_proxy: 'http://proxy.example:3128', HTTPS_PROXY: 'http://10.0.0.1:8080' })).toBe(
    'Acquire::http::Proxy "http://proxy.example:3128";\nAcquire::https::Proxy "http://10.0.0.1:8080";\n',
  )
})

it.each([
  'http://127.0.0.1:3128',
  'http://user:word@localhost:3128',
  'http://[::1]:3128',
  'socks5://proxy.example',
  'http://a"; Dir "/',
  '',
])('does not pass on %j', proxy => expect(aptProxy({ http_proxy: proxy })).toBe(''))

it("uses this machine's servers", () => {
  expect(resolverFor(['# made\nnameserver 10.0.0.53\noptions edns0\nnameserver fe80::1\n'])).toBe(
    'nameserver 10.0.0.53\n',
  )
})

it('uses the servers behind a local stub', () => {
  expect(resolverFor(['nameserver 127.0.0.53\nsearch corp.example\n', 'nameserver 192.168.1.1\n'])).toBe(
    'search corp.example\nnameserver 192.168.1.1\n',
  )
})

it('falls back to public servers if all others are on loopback addresses', () => {
  expect(resolverFor(['nameserver 127.0.0.1\n', ''])).toBe('nameserver 9.9.9.9\nnameserver 1.1.1.1\n')
})
