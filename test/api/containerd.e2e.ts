/** The real containerd, without a route out: the trial of a configuration, and the causes of failed pulls. */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { openSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { join } from 'node:path'
import { beforeAll, describe, expect, test, vi } from 'vitest'
import { bindPort } from '../../engine/connection/testing/port.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { versions } from '../../kube/versions.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { containerdPrograms, crictlProgram } from '../../mirror/go-modules.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { containerdConfig, trialScript } from '../../roles/containerd/config.ts'
import { certsFolder } from '../../roles/containerd/registries.ts'
import { confined, explainPull } from '../support/containerd.ts'

const folder = useSharedFolder()
const file = join(folder, 'config.toml')
const log = join(folder, 'log')
const configWith = (text?: string): string => containerdConfig(versions.containerd.version, text)
const env = { file, PATH: '' }

beforeAll(async () => {
  const steps = [containerdPrograms, crictlProgram]
  await buildMirror({ cacheFolder: cacheFolder(), signal: new AbortController().signal, emit: () => undefined }, steps)
  const programs = await Promise.all(steps.map(step => folderOf(cacheFolder(), step)))
  env.PATH = [folder, ...programs, process.env.PATH].join(':')
})

describe('the trial of a configuration', () => {
  const runtime = "plugins.'io.containerd.cri.v1.runtime'"

  function tryConfig(text: string) {
    write(file, configWith(text))
    return spawnSync('unshare', confined(trialScript(configWith(text))), { env, encoding: 'utf8' })
  }

  test.each([
    "[plugins.'io.containerd.cri.v1.images']\nmax_concurrent_downloads = 8",
    `[${runtime}.containerd.runtimes.runsc]\nruntime_type = 'io.containerd.runsc.v1'`,
    "[debug]\nlevel = 'error'\nformat = 'json'",
    "[plugins.'io.containerd.server.v1.metrics']\naddress = '192.0.2.5:1338'",
  ])('accepts %j', text => expect(tryConfig(text)).toMatchObject({ status: 0, stdout: '' }))

  test('a table of schema 3 has its effect', () => {
    expect(tryConfig("[metrics]\naddress = '127.0.0.1:1338'").status).toBe(0)
    const dump = execFileSync('containerd', ['--config', file, 'config', 'dump'], { env, encoding: 'utf8' })
    expect(dump).toMatch(/server\.v1\.metrics'\]\s+address = '127\.0\.0\.1:1338'/)
  })

  test.each([
    ['oom_scor = 1', 'key=oom_scor'],
    [`[${runtime}]\nenable_selinu = true`, 'key=enable_selinu'],
    [`[${runtime}]\nenable_selinux = 'yes'`, 'cannot decode TOML string'],
    [`[${runtime}.containerd]\ndefault_runtime_name = 'kata'`, 'no corresponding runtime'],
    ["[plugins.'io.containerd.cri.v1.image']\nsnapshotter = 'native'", 'io.containerd.cri.v1.image is unknown'],
    ["disabled_plugins = ['io.containerd.grpc.v1.cri']", 'io.containerd.grpc.v1.cri is unknown or disabled'],
  ])('refuses %j', (text, reason) => {
    expect(tryConfig(text)).toMatchObject({ status: 1, stdout: expect.stringContaining(reason) })
  })
})

const manifestType = 'application/vnd.oci.image.index.v1+json'
const digestOf = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`
const foreignIndex = JSON.stringify({
  schemaVersion: 2,
  mediaType: manifestType,
  manifests: [
    {
      mediaType: 'application/vnd.oci.image.manifest.v1+json',
      digest: digestOf(''),
      size: 0,
      platform: { os: 'linux', architecture: 's390x' },
    },
  ],
})

/** Answers by the repository's name, as the OCI distribution specification says. */
const registry: RequestListener = ({ url = '' }, response) => {
  const headers = {
    'content-type': manifestType,
    'content-length': foreignIndex.length,
    'docker-content-digest': digestOf(foreignIndex),
  }
  if (url.includes('/foreign/')) response.writeHead(200, headers).end(foreignIndex)
  else if (url.includes('/private/')) response.writeHead(401, { 'www-authenticate': 'Basic realm="hub"' }).end()
  else response.writeHead(url.includes('/limited/') ? 429 : 404).end()
}

describe.each([
  ['without a built image', false],
  ["behind the lab's registry", true],
])('a failed pull %s', (_, hasBuiltImage) => {
  const certs = join(folder, 'certs.d')
  const socket = join(folder, `${hasBuiltImage}.sock`)
  const crictl = (...args: string[]) =>
    runForText('crictl', ['--runtime-endpoint', `unix://${socket}`, ...args], { env })

  beforeAll(async () => {
    const servers = [createServer(registry), createServer((_, response) => response.writeHead(404).end())]
    const [port, labPort] = await Promise.all(servers.map(server => bindPort(server)))
    const urls = {
      'hub.test': `http://127.0.0.1:${port}`,
      'down.test': 'http://127.0.0.1:1',
      'lost.test': 'https://lost.test',
    }
    const first = hasBuiltImage ? `[host."http://127.0.0.1:${labPort}"]\ncapabilities = ["pull", "resolve"]\n` : ''
    for (const [name, url] of Object.entries(urls))
      write(join(certs, name, 'hosts.toml'), `server = "${url}"\n${first}`)
    write(file, configWith().replace(certsFolder, certs))
    // systemd gives the unit's output to the journal as it is.
    writeProgram(folder, 'journalctl', `cat '${log}'`)
    const start = `exec containerd --config "$file" --root /run/data --address '${socket}'`
    const daemon = spawn('unshare', confined(start), { env, stdio: ['ignore', 'ignore', openSync(log, 'w')] })
    await vi.waitUntil(async () => (await crictl('images')).exit === 0, { timeout: 60_000, interval: 200 })
    return () => {
      daemon.kill('SIGKILL')
      for (const server of servers) server.close()
    }
  })

  test.each([
    ['hub.test/ana/missing:1', 'has no such image'],
    ['hub.test/ana/private:1', 'needs a login'],
    ['hub.test/ana/limited:1', 'rate limit'],
    ['hub.test/ana/foreign:1', 'another CPU'],
    ['down.test/library/postgres:17', 'nodes reach the registry'],
    [`down.test/library/postgres:17@${digestOf('')}`, 'nodes reach the registry'],
    ['lost.test/library/redis:8', 'cannot look up that name'],
  ])('of %s says: %s', async (image, advice) => {
    const { stderr } = await crictl('pull', image)
    const cause = await explainPull(
      image,
      stderr,
      async script => (await runForText('sh', ['-c', script], { env })).stdout,
    )
    expect(cause?.next, stderr).toContain(advice)
    expect(cause?.seconds).toBeLessThan(30)
  })
})
