// From the files of a host to the refusal of `up`. kube/control-plane/decision.test.ts has all combinations.
import { expect, test } from 'vitest'
import { stringify } from 'yaml'
import { write } from '../../engine/testing/files.ts'
import { sharedFiles } from '../../kube/control-plane/shared-files.ts'
import { nodePaths } from '../../kube/kubeadm/config.ts'
import { recordOf } from '../../kube/kubeadm/render.ts'
import { FakeLab } from '../testing/fake-lab.ts'
import { surveyControlPlane } from './survey.ts'

const paths = nodePaths()
const manifest = `${paths.manifests}/etcd.yaml`

function labWithEtcdIn(path: string): FakeLab {
  const lab = new FakeLab({ 'control-plane': ['cp'], cluster: ['cp'] })
  for (const file of [...sharedFiles, paths.kubeletConf, recordOf('kubelet', paths)])
    write(lab.path('cp', file), 'text\n')
  write(lab.path('cp', paths.adminConf), '  name: test\n')
  const etcd = {
    command: ['etcd', '--data-dir=/var/lib/etcd'],
    volumeMounts: [{ name: 'data', mountPath: '/var/lib/etcd' }],
  }
  write(
    lab.path('cp', manifest),
    stringify({ spec: { containers: [etcd], volumes: [{ name: 'data', hostPath: { path } }] } }),
  )
  return lab
}

function survey(lab: FakeLab): Promise<void> {
  const run = lab.run()
  const reach = { ...run.reach(), hostsOf: (group: string) => run.lab.groups.get(group) ?? [] }
  run.gate.newestBackup = async () => ({ summary: '2 days ago', file: '/monday.tar.age' })
  return surveyControlPlane().perform(Object.assign(run, { reach: () => reach, setFact: () => undefined }))
}

test('an intact control plane passes', async () => {
  await expect(survey(labWithEtcdIn('/var/lib/etcd'))).resolves.toBeUndefined()
})

test('etcd in another folder stops the run', async () => {
  await expect(survey(labWithEtcdIn('/var/lib/etcd-restored'))).rejects.toMatchObject({
    failure: { code: 'etcd-data-moved' },
  })
})

test("keys without etcd's data stop the run, which names the newest backup", async () => {
  const lab = labWithEtcdIn('/var/lib/etcd')
  lab.kill('cp', 'etcd', paths.etcdMember, manifest)
  await expect(survey(lab)).rejects.toMatchObject({
    failure: {
      code: 'etcd-data-lost',
      next: expect.stringMatching(/restore\S* \/monday.tar.age --no-volumes\n.*--take-over cp$/),
    },
  })
})
