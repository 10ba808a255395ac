import { expect, test } from 'vitest'
import { known } from '../../engine/resource/late.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { viewOf } from '../../roles/testing/role-fixture.ts'
import { announcesDefaultRangeFact, isInRanges } from './pool.ts'
import metalLb, { isRange } from './system.ts'

test.each(['10.20.0.9-10.20.0.10', '10.20.0.9-10.20.0.9', '10.20.0.64/28'])('%s is a range', text => {
  expect(isRange(text)).toBe(true)
})

test.each(['10.20.0.9', '10.20.0.200-210', '10.20.0.10-10.20.0.9', '10.20.0.300/28', '10.20.0.0/33'])(
  '%s is refused',
  text => {
    expect(isRange(text)).toBe(false)
  },
)

test('finds an address in a range or a CIDR block, and no address beside them', () => {
  const inPool = [63, 64, 79, 80, 240, 249, 250].filter(last =>
    isInRanges(`10.0.0.${last}`, ['10.0.0.64/28', '10.0.0.240-10.0.0.249']),
  )
  expect(inPool).toEqual([64, 79, 240, 249])
})

/** The hosts have the addresses 10.55.0.11 to 10.55.0.15. */
function plan(addresses: string, announces = true) {
  const facts = { [systemsFact]: [metalLb], [announcesDefaultRangeFact]: announces }
  const others = { 'load-balancers': { installed: true, addresses }, manifests: { folders: [] } }
  const objects = manifestObjects(viewOf({ host: 'cluster', facts, others }))
  const pool = objects.find(({ kind }) => kind === 'IPAddressPool')
  return {
    pool: stringsAt(pool, 'spec.addresses'),
    isAnnounced: objects.some(({ kind }) => kind === 'L2Advertisement'),
  }
}

test.each([
  ['', ['10.55.0.240-10.55.0.249']],
  ['10.55.0.64/28', ['10.55.0.64/28']],
  ['10.55.0.8/29', ['10.55.0.8-10.55.0.10']],
  ['10.55.0.10-10.55.0.20', ['10.55.0.10-10.55.0.10', '10.55.0.16-10.55.0.20']],
])("the pool for %j has no host's address", (addresses, pool) => expect(plan(addresses).pool).toEqual(pool))

test('a range of nothing but hosts is refused', () => {
  const view = { ...viewOf({ host: 'cluster' }), requiredBy: [] }
  const { data } = metalLb.use({ installed: true, addresses: '10.55.0.12-10.55.0.13' }, view) ?? {}
  expect(() => known(data?.addresses)).toThrow('belongs to a host')
})

test("on another's network, only the inventory's range is announced", () => {
  const plans = [plan(''), plan('', false), plan('10.55.0.64/28', false)]
  expect(plans.map(({ isAnnounced }) => isAnnounced)).toEqual([true, false, true])
})
