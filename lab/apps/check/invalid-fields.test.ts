import { expect, test } from 'vitest'
import { deployment } from '../../../kube/manifest/testing/objects.ts'
import { lintApp } from '../testing/checked-objects.ts'

test('an unknown field is named as it is written', () => {
  const findings = lintApp([deployment('web', { container: { 'c#%/': true } })])
  expect(findings.filter(({ isInvalid }) => isInvalid).map(({ path }) => path.at(-1))).toEqual(['c#%/'])
})
