import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { compatibility, endOfLifeWarnings, images, imagesOf, minorOf, versions } from './versions.ts'

it.each(Object.entries(versions))('%s has a version and an end of support or a day of review', (_, product) => {
  expect(product.version).toMatch(/^\d+(\.\d+){0,2}$/)
  const date = 'reviewBy' in product ? product.reviewBy : product.supportEnds
  expect(new Date(date).toISOString().slice(0, 10)).toBe(date)
  expect(product).not.toHaveProperty('dateFrom', '')
})

const onEc2 = {
  provider: 'ec2',
  source: 'upstream',
  kubernetes: versions.kubernetes.version,
  containerd: versions.containerd.version,
} as const
const afterAll = new Date('2040-01-01')

it("warns from sixty days before the end of the lab's own minor, with the way to the next", () => {
  const end = Date.parse('2027-06-28')
  const at = (days: number) =>
    endOfLifeWarnings(new Date(end + days * 86_400_000), { ...onEc2, kubernetes: '1.36.8' }).filter(text =>
      text.includes('Kubernetes'),
    )
  expect(at(-60)).toEqual([])
  expect(at(-59)).toEqual([expect.stringMatching(/ ends on .*kubernetes: \{ version: 1\.37\.\d+ \}/)])
  expect(at(0.5)).toEqual([expect.stringContaining(' ends on ')])
  expect(at(1)).toEqual([expect.stringContaining(' ended on ')])
})

it('names only what the lab runs, in at most two lines', () => {
  const local = endOfLifeWarnings(afterAll, { ...onEc2, provider: 'local', source: 'mirror' })
  expect(local).toEqual([expect.stringContaining('Kubernetes'), expect.stringMatching(/runc.*debian.*update andamio/)])
  expect(endOfLifeWarnings(afterAll, onEc2).join()).not.toMatch(/linux|debian|runc|versions\.ts/)
  expect(endOfLifeWarnings(afterAll, { ...onEc2, source: 'mirror', containerd: '2.3.7' }).join()).not.toContain('runc')
  expect(endOfLifeWarnings(afterAll, { ...onEc2, kubernetes: undefined })).toEqual([])
})

it('a new lab gets no warning before the end of the spring term', () => {
  expect(endOfLifeWarnings(new Date('2027-07-31'), { ...onEc2, provider: 'local', source: 'mirror' })).toEqual([])
})

it.each([
  ['mirror', '0.28.10', 'v0.28.10', 'v1.9.1-flannel3'],
  ['upstream', '0.28.10', 'v0.28.5', 'v1.9.1-flannel3'],
  ['upstream', '0.29.0', 'v0.29.0', 'v1.10.0-flannel1'],
] as const)('a lab of %s that has recorded Flannel %s keeps its images', (source, recorded, ...tags) => {
  const { flannel, flannelCniPlugin } = imagesOf(source, recorded)
  expect([flannel, flannelCniPlugin].map(name => name.split(':')[1])).toEqual(tags)
})

it('does not warn of a date that nobody has published', () => {
  const local = endOfLifeWarnings(afterAll, { ...onEc2, provider: 'local', source: 'mirror' })
  expect(local.join()).not.toMatch(/flannel|cniPlugins|linux/)
})

it('uses only combinations that upstream tests', () => {
  const kubernetes = minorOf(versions.kubernetes.version) as keyof typeof compatibility.containerd
  expect(compatibility.containerd[kubernetes]).toContain(minorOf(versions.containerd.version))
  expect(compatibility.pause[kubernetes]).toBe(versions.pause.version)
  expect(Object.keys(compatibility.containerdConfig)).toContain(minorOf(versions.containerd.version))
  expect(images.pause).toContain(versions.pause.version)
})

it.each([
  ['ingress/Dockerfile', `traefik==${versions.fallbackTraefik.version}`],
  ['helm/Dockerfile', `kubernetes-helm==${versions.helm.version}`],
  ['search/opensearch/Dockerfile', `opensearch==${versions.openSearch.version}`],
  ['monitoring/logs/go.mod', `VictoriaLogs v${versions.victoriaLogs.version}`],
])('images/%s has %s', (file, pin) => {
  expect(readFileSync(new URL(`../images/${file}`, import.meta.url), 'utf8')).toContain(pin)
})

it('the README names the versions that a lab is built from', () => {
  const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8')
  expect(readme).toContain(`Kubernetes ${versions.kubernetes.version}, containerd ${versions.containerd.version}`)
})
