import { expect, test } from 'vitest'
import rollouts from '../../course/systems/rollouts/system.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { credentialsFact, ingressAddressesFact } from '../../kube/systems/credentials.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { clients } from '../../roles/clients/role.ts'
import { changesOnEmptyHost, resourcesOf, viewOf } from '../../roles/testing/role-fixture.ts'
import { describeAccess } from './browser.ts'
import ingress from './system.ts'

const lab = {
  host: 'lab',
  facts: {
    [systemsFact]: [ingress, rollouts],
    [credentialsFact('ingress')]: { certificate: 'CERTIFICATE', key: new Secret('KEY'), ca: 'CA' },
    [ingressAddressesFact]: ['10.55.0.11', '10.55.0.12'],
  },
  others: { rollouts: { installed: true }, ingress: { domain: 'demo.test' } },
}

test('this machine gets the names of the Ingress objects in all manifests', () => {
  expect(changesOnEmptyHost(resourcesOf(clients, lab), 'host-names /etc/hosts')).toEqual({
    lines: ['10.55.0.11 releases.demo.test updates.demo.test', '10.55.0.12 releases.demo.test updates.demo.test'],
  })
})

test('the last lines of a run name the pages', () => {
  expect(describeAccess(viewOf(lab))).toBe('https://releases.demo.test, https://updates.demo.test in a browser')
})

test('refuses a domain that is none', () => {
  expect(() => resourcesOf(clients, { ...lab, others: { ...lab.others, ingress: { domain: '*.test' } } })).toThrow(
    'is not a domain',
  )
})
