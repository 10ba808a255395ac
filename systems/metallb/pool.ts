/** Which addresses MetalLB hands out, and whether it may announce them. */
import { isIPv4 } from 'node:net'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { addressIn, addressRange } from '../../engine/state/subnet.ts'

/** Whether MetalLB announces its default range. It must not where other machines may have those addresses. */
export const announcesDefaultRangeFact = defineFact<boolean>('announces the default range')

/** An address that is not announced answers only within the cluster. */
export const isAnnounced = (addresses: string, lab: RoleView['lab']): boolean =>
  addresses !== '' || lab.fact(announcesDefaultRangeFact).value !== false

/** False for a campus or home network, one whose DHCP server leases every address, and one that ignores ARP. */
export const hasOwnNetwork = (provider: string): boolean => !['static', 'multipass', 'ec2'].includes(provider)

/** Ten addresses at the end of this host's network. */
export const defaultRangeFor = (address: string): string => address.replace(/(.*)\.\d+$/, '$1.240-$1.249')

/** The first and last address, as numbers, of `first-last` or a CIDR block. */
function boundsOf(range: string): readonly [first: number, last: number] {
  const [first = '', last = first] = range.split('-')
  return [addressRange(first)[0], addressRange(last)[1]]
}

export function isInRanges(address: string, ranges: readonly string[]): boolean {
  const [number] = addressRange(address)
  return ranges.map(boundsOf).some(([first, last]) => first <= number && number <= last)
}

/** The parts of a range that remain without these addresses. MetalLB itself would assign that of a node. */
export function withoutAddresses(range: string, addresses: readonly string[]): readonly string[] {
  const inside = addresses.filter(address => isIPv4(address) && isInRanges(address, [range]))
  if (inside.length === 0) return [range]
  const [first, last] = boundsOf(range)
  const gaps = inside.map(address => addressRange(address)[0]).sort((one, other) => one - other)
  return [first - 1, ...gaps].flatMap((gap, index) => {
    const part = [gap + 1, (gaps[index] ?? last + 1) - 1] as const
    return part[0] <= part[1] ? part.map(number => addressIn('0.0.0.0/0', number)).join('-') : []
  })
}
