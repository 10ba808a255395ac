import { expect, test } from 'vitest'
import { findBypasses } from './sources.ts'

test("only one rule says which of a pod's emptyDir volumes hold data", () => {
  expect(
    findBypasses(/'emptyDir'|\bemptyDir(\s*[})]| &&)|\.emptyDir\b|data-volumes/, {
      'kube/manifest/empty-dirs.ts': 'the rule',
      'kube/manifest/mounts.ts': 'reads the types of volumes',
      'kube/manifest/databases.ts': 'asks which files outlive a pod',
      'kube/manifest/pods-deleted.ts': 'asks which files outlive a pod',
    }),
  ).toEqual([])
})

test('whatever evicts or replaces pods asks for what they lose', () => {
  expect(
    findBypasses(/\.evict\(|\.delete\(refOf\(pod\)/, {
      'kube/kubeadm/node-lifecycle.ts': 'asks with findEvictionLosses',
      'kube/manifest/pods-deleted.ts': 'asks with findRestartLosses',
      'kube/manifest/ready.ts': 'replaces only pods that do not run',
    }),
  ).toEqual([])
})
