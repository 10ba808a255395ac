import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { currentVersions } from '../kube/lab-versions.ts'
import { mirroredPatches, versions } from '../kube/versions.ts'
import { applyChoice } from './choose-parts.ts'
import { stepsForVersion } from './kubernetes-versions.ts'
import { type MirrorStep, replaceSteps } from './step.ts'
import { partOf } from './step-key.ts'
import { everyStep, mirrorSteps } from './steps.ts'

const defaultModule = `kubernetes-${versions.kubernetes.version}`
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
  ...mirroredPatches.map(patch => [`kubernetes-${patch}`, 'k8s.io/kubernetes', patch]),
  [defaultModule, 'go.etcd.io/etcd/server/v3', versions.etcd.version],
  ['coredns', 'github.com/coredns/coredns', versions.coredns.version],
  ['containerd', 'github.com/containerd/containerd/v2', versions.containerd.version],
  ['runc', 'github.com/opencontainers/runc', versions.runc.version],
  ['cni-plugins', 'github.com/containernetworking/plugins', versions.cniPlugins.version],
  ['flannel', 'github.com/flannel-io/flannel', versions.flannel.version],
  ['cri-tools', 'sigs.k8s.io/cri-tools', versions.crictl.version],
  ['../../images/policies', 'sigs.k8s.io/kube-network-policies', versions.policyAgent.version],
  ['kubernetes-1.36.8', 'go.etcd.io/etcd/server/v3', '3.6.8'],
  ['coredns-1.14.2', 'github.com/coredns/coredns', '1.14.2'],
  ['etcd-3.6.17', 'go.etcd.io/etcd/server/v3', '3.6.17'],
  ['etcd-3.7.0', 'go.etcd.io/etcd/server/v3', '3.7.0'],
  ['coredns-1.14.6', 'github.com/coredns/coredns', '1.14.6'],
])('go/%s pins the version that kube/versions.ts names', async (folder, module, version) => {
  const file = (name: string) => readFile(new URL(`./go/${folder}/${name}`, import.meta.url), 'utf8')
  expect(await file('go.mod')).toMatch(new RegExp(`^(require|\\t)\\s*${module} v${version}( // indirect)?$`, 'm'))
  expect(await file('go.sum')).toContain(`${module} v${version} h1:`)
})

async function listRebuilt(steps: readonly MirrorStep[]): Promise<readonly string[]> {
  const partsOf = (some: readonly MirrorStep[]) => Promise.all(some.map(step => partOf(cache, step)))
  const current = await partsOf(mirrorSteps)
  return (await partsOf(steps)).filter(part => !current.includes(part)).map(part => part.replace(/\/.*/, ''))
}

test('another version of Kubernetes changes only the parts that contain it, and has what its upgrade pulls', async () => {
  const versioned = ['go-coredns', 'go-etcd', 'go-kubernetes', 'apt']
  const withImages = ['registry', 'host-image-lab']
  expect(await listRebuilt(stepsForVersion('1.36.8', mirrorSteps))).toEqual([...versioned, ...withImages])
  const upgrade = ['go-coredns-1-14-2', 'go-etcd-3-6-17']
  expect(await listRebuilt(stepsForVersion('1.37.4', mirrorSteps))).toEqual([...versioned, ...upgrade, ...withImages])
})

test('a lab that has its registry builds nothing for an upgrade that is over', () => {
  const choice = { versions: { ...currentVersions, kubernetes: '1.37.3' }, parts: { registry: 'registry/earlier' } }
  expect(applyChoice(choice, mirrorSteps).map(({ name }) => name)).not.toContain('go-coredns-1-14-2')
})

test('so does another runc', async () => {
  const bumped = replaceSteps(mirrorSteps, step =>
    step.name === 'go-runc' ? { ...step, inputs: async () => ['later'] } : undefined,
  )
  expect(await listRebuilt(bumped)).toEqual(['go-runc', 'apt', 'host-image-lab'])
})

test.each(['volumes', 'metrics'])('the image %s has the versions that Kubernetes is compiled with', async name => {
  const readVersions = async (path: string) => {
    const text = await readFile(new URL(path, import.meta.url), 'utf8')
    // A replacement follows its requirement, and so takes its place.
    return new Map([...text.matchAll(/^\t(\S+) (?:=> \S+ )?(v\S+)/gm)].map(([, module, version]) => [module, version]))
  }
  const compiled = await readVersions(`./go/${defaultModule}/go.mod`)
  const different = [...(await readVersions(`../images/${name}/go.mod`))].filter(
    ([module, version]) => module !== 'k8s.io/metrics' && (compiled.get(module) ?? version) !== version,
  )
  expect(different).toEqual([])
})
