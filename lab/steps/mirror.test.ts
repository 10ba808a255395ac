import { expect, test } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { hostImages } from '../../mirror/host-image.ts'
import { mirrorStepsOf, timeToBuild } from './mirror.ts'

/** Returns a local lab with these fields of its hosts. */
const labWith = (sizes: Readonly<Record<string, object>>, differing: Partial<LabHosts> = {}): LabHosts => ({
  ...labOf([]),
  provider: 'local',
  source: 'mirror',
  hosts: Object.entries(sizes).map(([name, size]) => ({ name, groups: ['all'], size: { ...size }, vars: {} })),
  ...differing,
})

const imagesOf = (lab: LabHosts) => {
  const images = Object.values(hostImages).flatMap(flavours => Object.values(flavours))
  return mirrorStepsOf(lab).filter(step => images.includes(step))
}

test('builds only the images that the inventory uses', () => {
  expect(imagesOf(labWith({ cp: {}, nfs: {} }))).toEqual([hostImages.bookworm.base])
  expect(imagesOf(labWith({ cp: {}, nfs: {} }, { settings: { release: 'trixie' } }))).toEqual([hostImages.trixie.base])
  expect(imagesOf(labWith({ cp: { release: 'trixie' }, nfs: { image: 'cloud' } }))).toEqual([
    hostImages.trixie.base,
    hostImages.bookworm.cloud,
  ])
})

test('gives hosts of the cluster and its storage an image with packages, unless these come from elsewhere', () => {
  const hosts = ['cluster', 'storage', 'all'].map(group => ({
    name: group,
    groups: ['all', group],
    size: {},
    vars: {},
  }))
  const { base, lab, cloud } = hostImages.bookworm
  expect(imagesOf(labWith({}, { hosts }))).toEqual([lab, base])
  expect(imagesOf(labWith({}, { hosts, source: 'upstream' }))).toEqual([base])
  const chosen = hosts.map(host => ({ ...host, size: { image: 'cloud' } }))
  expect(imagesOf(labWith({}, { hosts: chosen }))).toEqual([cloud])
})

test('estimates the time to build, and suggests something faster', () => {
  const lab = labWith({ cp: {} })
  const all = mirrorStepsOf(lab)
  const message = timeToBuild(lab, all, 2)
  expect(message).toMatch(/^16 parts of the mirror must be built first\. This takes about 2\d min with 2 CPUs, /)
  expect(message).toMatch(
    /Quicker: .*up.* --source upstream builds only kernel and host-image \(about \d min\) and takes/,
  )
  const minutes = (processors: number) => Number(/about (\d+) min/.exec(timeToBuild(lab, all, processors))?.[1])
  expect([minutes(1), minutes(4)]).toEqual([minutes(2) * 2, minutes(2) / 2])

  const programs = all.filter(({ name }) => name === 'go-kubernetes')
  expect(timeToBuild(lab, programs, 2)).toMatch(/Quicker: .* builds nothing and takes/)
  expect(timeToBuild(lab, programs, 2, false)).not.toContain('Quicker')
  const packages = all.filter(({ name }) => name === 'apt')
  expect(timeToBuild(lab, packages, 2)).not.toContain('Quicker')
  const upstream = labWith({ cp: {} }, { source: 'upstream' })
  expect(timeToBuild(upstream, mirrorStepsOf(upstream), 2)).not.toContain('Quicker')
})
