import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { present } from '../../../engine/resource/resource.ts'
import { surveyFact } from '../../../kube/control-plane/survey.ts'
import * as source from '../../../kube/source.ts'
import * as drain from '../../../kube/upgrade/drain.ts'
import * as packages from '../../../kube/upgrade/packages.ts'
import { upgradeOf } from '../../../kube/upgrade/plan.ts'
import * as backups from '../backup/backup.ts'
import { prepareUpgrade } from './upgrade.ts'

const scratch = { host: 'cp', what: 'the emptyDir of Pod default/db', consent: 'yes' } as const

test.each([
  ['upgrade cp to Kubernetes 1.36.8', []],
  [scratch.what, [scratch]],
])('after a declined question about %s, no play upgrades anything', async (subject, losses) => {
  const run = createRun({
    options: { yes: false },
    lab: labOf(['cp'], { cluster: ['cp'], 'control-plane': ['cp'], workers: [] }),
    known: { [surveyFact]: { members: ['cp'], managesSettings: true } },
  })
  const installed = { kubeadm: '1.36.3', kubelet: '1.36.3', kubectl: '1.36.3' }
  vi.spyOn(source, 'pinnedVersion').mockReturnValue('1.36.8')
  vi.spyOn(packages, 'readInstalled').mockResolvedValue(present(installed) as never)
  vi.spyOn(run.hosts, 'api').mockResolvedValue(present({ reader: {} }) as never)
  vi.spyOn(drain, 'findDrainObstacles').mockResolvedValue({ blocking: [], losses })
  const backup = vi.spyOn(backups, 'backup')
  const questions = typeAnswers('no')
  await expect(prepareUpgrade().perform(run)).rejects.toMatchObject({ failure: { code: 'not-confirmed' } })
  expect(questions).toEqual([expect.stringContaining(subject)])
  expect([upgradeOf(run.view('cp')), backup.mock.calls]).toEqual([undefined, []])
})
