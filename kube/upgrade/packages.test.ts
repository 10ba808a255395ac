import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { absent } from '../../engine/resource/resource.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { sh } from '../../engine/shell/sh.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { installHeld } from './packages.ts'

suiteNeeds('apt-get', 'gpg', 'dpkg-scanpackages')
const root = usePrivateRoot()

/** Serves /srv/served in the private root, which has no route out. */
const server = `const fs = require('node:fs')
require('node:http').createServer(({ url }, response) =>
  fs.readFile('/srv/served/' + url.split('/').pop(), (error, body) => response.writeHead(error ? 404 : 200).end(body))
).listen(8080, '127.0.0.1', () => fs.writeFileSync('/srv/pid', String(process.pid)))`

/** Three mirrors with one key: the lab's own, one that was built before it, and one from the host's future. */
const buildMirrors = `
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/* /var/lib/apt/lists/*
: >/var/lib/dpkg/status; rm -f /var/lib/dpkg/updates/* /var/lib/dpkg/triggers/*
export GNUPGHOME=/srv/gpg; mkdir -m 0700 /srv/gpg; mkdir -p /srv/tree/DEBIAN
gpg --batch --quiet --passphrase '' --quick-gen-key lab@example.org future-default >/dev/null 2>&1
build() {
  mkdir /srv/$1; cd /srv/$1
  printf '%s\\n' 'Package: kubeadm' "Version: $1-1.1" 'Architecture: all' 'Maintainer: lab' 'Description: test' >../tree/DEBIAN/control
  dpkg-deb --build ../tree . >/dev/null; dpkg-scanpackages . >Packages
  printf 'Date: %s\\nSHA256:\\n %s %s Packages\\n' "$(date -Rud "$2")" "$(sha256sum Packages | cut -c 1-64)" "$(stat -c %s Packages)" |
    gpg --clearsign >InRelease
}
build 1.36.3 now; build 1.36.8 yesterday; build 1.36.9 tomorrow
gpg --armor --export >/srv/key.asc; gpgconf --kill all
gpg --list-keys --with-colons | sed -n 's/^fpr:*\\([^:]*\\):$/\\1/p' | head -1`

let repository: ReturnType<typeof aptRepository>

beforeAll(async () => {
  const key = { fingerprint: await root().sh(buildMirrors), content: await root().sh('cat /srv/key.asc') }
  repository = aptRepository({
    name: 'kubernetes',
    uri: 'http://127.0.0.1:8080/core:/stable:/v1.36/deb/',
    suite: '/',
    key,
  })
  await root().sh(sh`${process.execPath} -e ${server} </dev/null >/dev/null 2>&1 &
until [ -s /srv/pid ]; do sleep 0.05; done`)
})

afterAll(() => root().sh('pid=$(cat /srv/pid); kill $pid; while [ -e /proc/$pid/fd/0 ]; do sleep 0.05; done'))

const serve = (version: string): Promise<string> => root().sh(sh`ln -sfn ${version} /srv/served`)
const installed = (): Promise<string> => root().sh(sh`dpkg-query -Wf '\${db:Status-Want} \${Version}' kubeadm`)

beforeEach(async () => {
  await root().sh('dpkg --purge --force-hold kubeadm; apt-get clean')
  await serve('1.36.3')
  await repository.apply(root().writer, absent)
})

test.each([
  ['before', '1.36.8'],
  ['a day after', '1.36.9'],
])("a node upgrades from a mirror that is dated %s the lab's, and goes back", async (_, version) => {
  for (const each of ['1.36.3', version, '1.36.3']) {
    await serve(each)
    await installHeld(root().writer, ['kubeadm'], each)
    expect(await installed()).toBe(`hold ${each}-1.1`)
  }
})

test.each(['1.36.8-*', '1.36.*'])('a host with the lists of a later mirror installs %s', async version => {
  await serve('1.36.8')
  await aptPackages([{ name: 'kubeadm', version }]).apply(root().writer, absent)
  expect(await installed()).toBe('install 1.36.8-1.1')
})

test.each([
  ['lacks the version', '1.36.3', "Version '1.36.8-*' for 'kubeadm' was not found"],
  ['is gone', 'nothing', 'no longer has a Release file'],
])('a mirror that %s is reported, and the host keeps its lists', async (_, served, cause) => {
  await serve(served)
  await expect(
    aptPackages([{ name: 'kubeadm', version: '1.36.8-*' }]).apply(root().writer, absent),
  ).rejects.toMatchObject({
    failure: { code: 'apt-failed', cause: expect.stringContaining(cause) },
  })
  expect(await root().sh('apt-cache madison kubeadm')).toContain('1.36.3')
})
