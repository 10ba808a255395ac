import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { Secret } from '../../engine/shell/secret.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { basicAuthorization } from '../../kube/registry/authorization.ts'
import { pullLogin } from '../../kube/registry/identity.ts'
import { compatibility, images, versions } from '../../kube/versions.ts'
import {
  changesOnEmptyHost,
  contentHash,
  names,
  resourcesOf,
  secretContentHash,
  viewOf,
} from '../testing/role-fixture.ts'
import { containerdConfig, schemaOf } from './config.ts'
import { containerd } from './role.ts'

suiteNeeds('linux')

const run = promisify(execFile)
const origin = { url: 'http://10.55.0.1:8080/download.docker.com', key: '', fingerprint: '' }
const mirrored = {
  kubernetes: origin,
  docker: origin,
  mirrors: {
    'registry.k8s.io': { url: 'https://10.55.0.1:5000', ca: 'CA' },
    'ghcr.io': { url: 'https://10.55.0.1:5000/v2/ghcr.io', ca: 'CA' },
  },
}
const registry = { ca: 'LAB CA', password: new Secret('the password for pushes') }
const authorization = `Authorization = "${basicAuthorization(pullLogin(registry.password))}"`
const facts = { source: mirrored, registry, 'os of cp': { id: 'debian', codename: 'bookworm' } }
const certs = '/etc/containerd/certs.d'

test('writes the configuration before the unit that reads it, and checks the result after both', () => {
  expect(names(resourcesOf(containerd, { host: 'cp' }))).toEqual([
    'apt-repository docker',
    'apt-packages containerd.io',
    'apt-hold containerd.io',
    `directory ${certs}`,
    ...['ghcr.io', 'registry.k8s.io', 'registry.lab.internal'].flatMap(name => [
      `directory ${certs}/${name}`,
      `file ${certs}/${name}/ca.crt`,
      `file ${certs}/${name}/hosts.toml`,
    ]),
    'file-set registries',
    'file-set drop-ins',
    'file /etc/containerd/config.toml',
    'systemd-unit containerd.service',
    'assertion containerd, runc and their configuration belong together',
  ])
})

test('every schema has systemd’s control groups, the pause image of the versions file, and the registries’ folder', () => {
  const schemas = Object.keys(compatibility.containerdConfig).map(
    minor => [minor, containerdConfig(`${minor}.0`)] as const,
  )
  for (const [minor, text] of schemas) {
    expect(text).toContain(`\nversion = ${schemaOf(`${minor}.0`)} `)
    expect(text).toContain('SystemdCgroup = true')
    // A comment that ends in the middle of a sentence would look like a truncated file.
    expect(String(text).split('\n', 1)).toEqual([expect.stringMatching(/^# .*[^ ]\.$/)])
    expect(text).toContain(`'${images.pause}'`)
    expect(text).toContain(`config_path = '${certs}'`)
  }
  const sections = (version: string) => String(containerdConfig(version)).match(/^\[.*$/gm)
  expect(sections('1.7.28')).toContain(`[plugins.'io.containerd.grpc.v1.cri'.registry]`)
  expect(sections(versions.containerd.version)).toContain(`[plugins.'io.containerd.cri.v1.images'.registry]`)
})

test('refuses an unknown version', () => {
  expect(() => schemaOf('9.9.0')).toThrow(
    expect.objectContaining({ failure: expect.objectContaining({ code: 'version-unsupported' }) }),
  )
})

test('pulls upstream images from the mirror first, then from upstream', () => {
  const resources = resourcesOf(containerd, { host: 'cp', facts })
  expect(changesOnEmptyHost(resources, `file ${certs}/registry.k8s.io/hosts.toml`)).toMatchObject({
    content: contentHash(`server = "https://registry.k8s.io"

[host."https://10.55.0.1:5000"]
capabilities = ["pull", "resolve"]
ca = "${certs}/registry.k8s.io/ca.crt"
`),
  })
  expect(changesOnEmptyHost(resources, `file ${certs}/ghcr.io/hosts.toml`)).toMatchObject({
    content: contentHash(`server = "https://ghcr.io"

[host."https://10.55.0.1:5000/v2/ghcr.io"]
capabilities = ["pull", "resolve"]
ca = "${certs}/ghcr.io/ca.crt"
override_path = true
`),
  })
})

test('pulls the lab’s own images only from the storage host', () => {
  const resources = resourcesOf(containerd, { host: 'cp', facts })
  expect(changesOnEmptyHost(resources, `file ${certs}/registry.lab.internal/hosts.toml`)).toMatchObject({
    mode: '0600',
    content: secretContentHash(`server = "https://10.55.0.15:5000"
capabilities = ["pull", "resolve"]
ca = "${certs}/registry.lab.internal/ca.crt"

[header]
${authorization}
`),
  })
  expect(changesOnEmptyHost(resources, `file ${certs}/registry.lab.internal/ca.crt`)).toMatchObject({
    content: contentHash('LAB CA'),
  })
})

test('needs no mirrors with upstream as the source', () => {
  const resources = resourcesOf(containerd, { host: 'cp', facts: { ...facts, source: { ...mirrored, mirrors: {} } } })
  expect(changesOnEmptyHost(resources, `file ${certs}/ghcr.io/hosts.toml`)).toMatchObject({
    content: contentHash('server = "https://ghcr.io"\n'),
  })
})

test("accepts any patch from upstream, and announces none before the host's packages are known", async () => {
  const upstream = (facts: Record<string, unknown>) => {
    const view = viewOf({ host: 'cp', facts })
    return containerd.resources({ config: '' }, { ...view, lab: { ...view.lab, source: 'upstream' } })
  }
  const upstreamResources = upstream({
    'packages of cp': { kubernetes: '1.36.3', cniPlugins: '1.9.1', containerd: '2.3.6' },
  })
  expect(changesOnEmptyHost(upstreamResources, 'apt-packages containerd.io')).toEqual({ 'containerd.io': '2.3.6' })
  const late = { late: 'newest 2.3 that is offered' }
  expect(changesOnEmptyHost(upstream({}), 'apt-packages containerd.io')).toEqual({ 'containerd.io': late })
  const last = upstreamResources.at(-1)
  if (last?.probe.of !== 'host') throw new Error('the probe must run on the host')
  const probe = last.probe.script([]).replace('dpkg-query', 'installed')
  const script = `installed() { printf '2.3.6-1~debian.12~bookworm'; }\n${probe}`
  for (const shell of ['dash', 'bash']) {
    const { stdout } = await run(`/bin/${shell}`, ['-c', script], { env: { PATH: '/nowhere' } })
    expect(stdout).toMatch(/^containerd\.io 2\.3: /)
  }
})

test('the assertion reports a missing package, in dash and bash', async () => {
  const last = resourcesOf(containerd, { host: 'cp' }).at(-1)
  if (last?.probe.of !== 'host') throw new Error('the probe must run on the host')
  const script = last.probe.script([])
  for (const shell of ['dash', 'bash']) {
    const env = { PATH: '/nowhere' }
    const found = (await run(`/bin/${shell}`, ['-c', script], { env })).stdout.trim()
    expect(found).toMatch(/^containerd\.io none: - -, schema \S+$/)
  }
})

test("only a registry with a loaded image gets the lab's registry, before its mirror", () => {
  const hostsOf = (name: string, loaded: readonly string[]) =>
    changesOnEmptyHost(
      resourcesOf(containerd, { host: 'cp', facts: { ...facts, 'loaded images': loaded } }),
      `file ${certs}/${name}/hosts.toml`,
    )
  expect(hostsOf('registry.k8s.io', ['ghcr.io/ana/web:1'])).toEqual(hostsOf('registry.k8s.io', []))
  expect(hostsOf('ghcr.io', ['ghcr.io/ana/web:1'])).toMatchObject({ mode: '0600' })
  expect(Object.values(hostsOf('ghcr.io', ['ghcr.io/ana/web:1']))).toContain(
    secretContentHash(`server = "https://ghcr.io"

[host."https://10.55.0.15:5000/v2/loaded/ghcr.io"]
capabilities = ["pull", "resolve"]
ca = "${certs}/registry.lab.internal/ca.crt"
override_path = true
dial_timeout = "3s"

[host."https://10.55.0.15:5000/v2/loaded/ghcr.io".header]
${authorization}

[host."http://127.0.0.1:10280/v2/loaded/ghcr.io"]
capabilities = ["pull", "resolve"]
override_path = true

[host."https://10.55.0.1:5000/v2/ghcr.io"]
capabilities = ["pull", "resolve"]
ca = "${certs}/ghcr.io/ca.crt"
override_path = true
`),
  )
})
