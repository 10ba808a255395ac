import { afterEach, expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { aptGet, aptUpdate } from './apt-get.ts'
import { usePrivateRoot } from './testing/private-root.ts'

suiteNeeds('apt-get')
const root = usePrivateRoot()

const sources = '/etc/apt/sources.list.d/ubuntu.sources'
const regional = 'eu-west-1.ec2.archive.ubuntu.com'

/** A proxy in the private root, which has no route out. A file /srv/HOST makes that server stall or fail. */
const archives = `const fs = require('node:fs')
require('node:http').createServer((request, response) => {
  const { host, pathname } = new URL(request.url)
  const fault = fs.existsSync('/srv/' + host) && fs.readFileSync('/srv/' + host, 'utf8').trim()
  if (fault === '503') response.writeHead(503).end()
  else if (fault !== 'stall') fs.readFile('/srv' + pathname, (error, body) => response.writeHead(error ? 404 : 200).end(body))
}).listen(3142, '127.0.0.1', () => fs.writeFileSync('/srv/pid', String(process.pid)))`

const prepare = () =>
  root().sh(`
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/* /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /srv/*
: >/var/lib/dpkg/status; rm -f /var/lib/dpkg/updates/* /var/lib/dpkg/triggers/*
mkdir -p /srv/ubuntu /srv/tool/DEBIAN; cd /srv/ubuntu
printf 'Package: tool\\nVersion: 1\\nArchitecture: all\\nMaintainer: lab <lab@example.org>\\nDescription: test\\n' >/srv/tool/DEBIAN/control
dpkg-deb --root-owner-group --build /srv/tool tool.deb >/dev/null; dpkg-scanpackages . 2>/dev/null >Packages
printf 'Types: deb\\nURIs: http://${regional}/ubuntu/\\nSuites: ./\\nTrusted: yes\\n' >${sources}
echo 'Acquire::http::Proxy "http://127.0.0.1:3142"; Acquire::Retries::Delay "false";' >/etc/apt/apt.conf.d/proxy
cat >/srv/archives.cjs <<'END'
${archives}
END
${process.execPath} /srv/archives.cjs </dev/null >/dev/null 2>&1 &
until [ -s /srv/pid ]; do sleep 0.05; done`)

afterEach(async () => {
  await root().sh('pid=$(cat /srv/pid); kill $pid; while [ -e /proc/$pid/fd/0 ]; do sleep 0.05; done')
})

const archiveInUse = () => root().sh(`sed -n 's,^URIs: http://\\([^/]*\\).*,\\1,p' ${sources}`)
const install = () => aptGet(root().writer, ['install', 'tool'], 'install')

test('a host on EC2 keeps a mirror that works', async () => {
  await prepare()
  await aptUpdate(root().writer)
  expect(await install()).toMatchObject({ code: 0, output: expect.stringContaining('Setting up tool') })
  expect(await archiveInUse()).toBe(regional)
})

test("a host on EC2 moves to Ubuntu's main archive if its mirror answers 503", async () => {
  await prepare()
  await aptUpdate(root().writer)
  await root().sh(`echo 503 >/srv/${regional}`)
  expect(await install()).toMatchObject({ code: 0, output: expect.stringContaining('Setting up tool') })
  expect(await archiveInUse()).toBe('archive.ubuntu.com')
})

test('it also moves if its mirror stalls', async () => {
  await prepare()
  await root().sh(`echo stall >/srv/${regional}`)
  const { writer } = root()
  const impatient: typeof writer = Object.assign(Object.create(writer), {
    host: writer.host,
    waiting: () => undefined,
    run: (...[script, options]: Parameters<typeof writer.run>) =>
      writer.run(script.replace('timeout 180', 'timeout 1'), options),
  })
  await aptUpdate(impatient)
  expect(await archiveInUse()).toBe('archive.ubuntu.com')
})

test('it keeps its mirror if the main archive fails too', async () => {
  await prepare()
  await root().sh(`echo 503 | tee /srv/${regional} >/srv/archive.ubuntu.com`)
  await expect(aptUpdate(root().writer)).rejects.toMatchObject({ failure: { code: 'apt-failed' } })
  expect(await archiveInUse()).toBe(regional)
})
