import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { snapshotOf } from '../../../kube/manifest/judge/testing/scene.ts'
import { deployment, service } from '../../../kube/manifest/testing/objects.ts'
import type { Response } from './addresses.ts'
import { type Announcing, findAnnouncementProblems } from './announcement-rules.ts'

function examine(container: object, announcing: Partial<Announcing> = {}, isForwarded = false) {
  const snapshot = snapshotOf({ objects: [deployment('web', { container }), service('web', 30001)], answer: '200 OK' })
  const response = { ...snapshot.responses?.[0], via: { target: 'cp', port: 30001 }, isForwarded } as Response
  return findAnnouncementProblems(snapshot, [response], {
    network: { hosts: ['cp'], controlPlane: 'cp', serviceSubnet: '10.96.0.0/12' },
    ...{ builds: {}, knownTexts: [], publicKey: undefined, hostsWithAddress: [] },
    ...announcing,
  })
}

const env = [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } }]

test.each<[string, string, Partial<Announcing>, boolean, RegExp?]>([
  ['an address of another cluster', '44.1.2.3', {}, false, /`replace: { 44.1.2.3: public }`/],
  ['an address that is kept', '44.1.2.3', { knownTexts: ['44.1.2.3'] }, false],
  ['a node behind forward', '$(NODE)', {}, true, /NODE\) 30001: public/],
  ['a node that this machine reaches', '$(NODE)', {}, false],
  [
    'a node behind a firewall',
    '10.55.0.10',
    { publicKey: 'OLD', hostsWithAddress: ['cp'], knownTexts: ['10.55.0.10'] },
    true,
    /replace OLD by text\/127.0.0.1/,
  ],
])('a server that announces %s', (_, address, announcing, isForwarded, advice) => {
  const problems = examine({ args: [address, '30001'], env }, announcing, isForwarded)
  expect(problems.map(({ next }) => next)).toEqual(advice ? [expect.stringMatching(advice)] : [])
})

test("an address in a Dockerfile's CMD fails the app, unless the inventory replaces it", () => {
  const folder = writeFolder({ Dockerfile: 'FROM scratch\nCMD ["/server", "44.1.2.3", "30001"]\n' })
  const builds = { server: { name: 'server', folder, dockerfile: join(folder, 'Dockerfile') } }
  expect(examine({ image: 'server:1' }, { builds })).toMatchObject([
    { cause: '44.1.2.3 is no address of this lab', place: expect.stringMatching(/Dockerfile:2$/) },
  ])
  expect(examine({ image: 'server:1' }, { builds, knownTexts: ['44.1.2.3'] })).toEqual([])
})
