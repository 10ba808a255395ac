import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { present } from '../../../engine/resource/resource.ts'
import { adoptedFact } from '../../../kube/manifest/adoption.ts'
import * as manifests from '../../../roles/manifests/role.ts'
import { askToAdopt } from './adoption.ts'

const id = 'Deployment default/web'
const ref = { apiVersion: 'apps/v1', kind: 'Deployment', namespace: 'default', name: 'web' }
const live = { ...ref, metadata: { name: 'web', managedFields: [{ manager: 'kubectl-client-side-apply' }] } }

test.each([
  ['in a script', {}, undefined, 'cannot-ask', undefined],
  ['after a no', {}, 'no', 'not-confirmed', undefined],
  ['after a yes', {}, 'yes', undefined, [id]],
  ['with --yes', { yes: true }, undefined, undefined, [id]],
])('an object from kubectl is adopted only with consent: %s', async (_, options, answer, code, adopted) => {
  const run = createRun({ options, lab: { ...labOf(['cp']), apps: { shop: {} } as never } })
  const catalog = { lab: 'test', objects: [{ id, ref, bundle: { system: 'shop' } }] }
  vi.spyOn(manifests, 'labObjects').mockReturnValue(catalog as never)
  vi.spyOn(run.hosts, 'api').mockResolvedValue(present({ reader: { find: async () => live } }) as never)
  const questions = answer ? typeAnswers(answer) : []
  const error = await askToAdopt()
    .perform(run)
    .catch(error => error)
  expect([error?.failure?.code ?? error, run.facts.get(adoptedFact)]).toEqual([code, adopted])
  expect(questions).toEqual(answer ? [expect.stringContaining(id)] : [])
})
