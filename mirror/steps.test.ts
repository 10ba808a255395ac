import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { imageContext } from '../kube/images/context.ts'
import { versions } from '../kube/versions.ts'
import { extraStepsForVersion } from './kubernetes-versions.ts'
import { keyOf } from './step-key.ts'
import { everyStep } from './steps.ts'

const cache = useEmptyFolder()

test('names are unique, and every step comes after its needs', () => {
  const names = everyStep.map(step => step.name)
  expect(new Set(names).size).toBe(names.length)
  for (const [index, step] of everyStep.entries()) {
    expect(step.name).toMatch(/^[a-z][a-z0-9-]*$/)
    for (const need of step.needs) expect(everyStep.slice(0, index)).toContain(need)
  }
})

test.each([
  ['kubernetes', 'k8s.io/kubernetes', versions.kubernetes.version],
  ['kubernetes', 'go.etcd.io/etcd/server/v3', versions.etcd.version],
  ['coredns', 'github.com/coredns/coredns', versions.coredns.version],
  ['containerd', 'github.com/containerd/containerd/v2', versions.containerd.version],
  ['runc', 'github.com/opencontainers/runc', versions.runc.version],
  ['cni-plugins', 'github.com/containernetworking/plugins', versions.cniPlugins.version],
  ['flannel', 'github.com/flannel-io/flannel', versions.flannel.version],
  ['kubernetes-1.36.8', 'k8s.io/kubernetes', '1.36.8'],
  ['kubernetes-1.37.3', 'k8s.io/kubernetes', '1.37.3'],
  ['etcd-3.6.17', 'go.etcd.io/etcd/server/v3', '3.6.17'],
  ['etcd-3.7.0', 'go.etcd.io/etcd/server/v3', '3.7.0'],
  ['coredns-1.14.6', 'github.com/coredns/coredns', '1.14.6'],
])('go/%s pins the version that kube/versions.ts names', async (folder, module, version) => {
  const file = (name: string) => readFile(new URL(`./go/${folder}/${name}`, import.meta.url), 'utf8')
  expect(await file('go.mod')).toMatch(new RegExp(`^(require|\\t)\\s*${module} v${version}( // indirect)?$`, 'm'))
  expect(await file('go.sum')).toContain(`${module} v${version} h1:`)
})

test('another version of Kubernetes adds only the programs that differ', () => {
  const names = (version: string) => extraStepsForVersion(version).map(({ name }) => name)
  expect(names(versions.kubernetes.version)).toEqual([])
  expect(names('1.36.8')).toEqual(['go-kubernetes-1-36-8', 'apt-1-36-8', 'registry-1-36-8'])
  expect(names('1.37.3')).toContain('go-etcd-3-7-0')
})

test('what release 0.4.0 has compiled still counts as built', async () => {
  const file = new URL('../playbooks/fixtures/releases/118efce7/keys.json', import.meta.url)
  const { parts, images } = JSON.parse(await readFile(file, 'utf8'))
  const keys = await Promise.all(everyStep.map(async step => [step.name, await keyOf(step, cache)]))
  expect(Object.fromEntries(keys)).toMatchObject(parts)
  for (const [image, tag] of Object.entries(images)) {
    const [name = '', platform = ''] = image.split(' ')
    expect(imageContext(name, platform).tag, image).toBe(tag)
  }
})

test.each(['volumes', 'metrics'])('the image %s has the versions that Kubernetes is compiled with', async name => {
  const readVersions = async (path: string) => {
    const [required = ''] = (await readFile(new URL(path, import.meta.url), 'utf8')).split(/^exclude/m)
    return new Map([...required.matchAll(/^\t(\S+) (v\S+)/gm)].map(([, module, version]) => [module, version]))
  }
  const compiled = await readVersions('./go/kubernetes/go.mod')
  const different = [...(await readVersions(`../images/${name}/go.mod`))].filter(
    ([module, version]) => module !== 'k8s.io/metrics' && (compiled.get(module) ?? version) !== version,
  )
  expect(different).toEqual([])
})
