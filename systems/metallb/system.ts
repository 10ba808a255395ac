import { isIPv4 } from 'node:net'
import { usageError } from '../../engine/errors.ts'
import type { Failure } from '../../engine/report/events.ts'
import { addressRange } from '../../engine/state/subnet.ts'
import { defineSystem } from '../../kube/systems/system.ts'
import { checks, disruptiveChecks } from './checks.ts'
import { defaultRangeFor, isAnnounced, withoutAddresses } from './pool.ts'
import { servesApps } from './presence.ts'
import { loadBalancersVars as vars } from './vars.ts'

export default defineSystem({
  name: 'load-balancers',
  summary: 'MetalLB: gives Services of type LoadBalancer an address in the network of the nodes.',
  vars,
  use({ installed, addresses }, view) {
    const { lab } = view
    if (!installed && view.requiredBy.length === 0 && !servesApps(addresses, view)) return undefined
    if (addresses !== '' && !isRange(addresses)) throw invalidRangeError(addresses)
    const controlPlanes = lab.hostsOf('control-plane')
    const [master = ''] = controlPlanes
    function poolFor(address: string): string {
      const range = addresses || defaultRangeFor(address)
      const parts = withoutAddresses(
        range,
        lab.hostsOf('all').flatMap(host => lab.addressOf(host).value ?? []),
      )
      if (parts.length === 0) throw occupiedRangeError(range)
      return parts.join(', ')
    }
    return {
      images: ['load-balancers/controller', 'load-balancers/speaker', 'toolbox'],
      manifests: ['load-balancers'],
      data: {
        addresses: lab.addressOf(master).map(poolFor),
        isAnnounced: isAnnounced(addresses, lab),
        hasOnlyControlPlanes: lab.hostsOf('workers').every(host => controlPlanes.includes(host)),
      },
      credentials: { certificate: [], tokens: ['speakers'] },
      needs: { workers: 1 },
      // An app's LoadBalancer still works on EC2, at a node's address.
      ...(installed && {
        unsupportedOn: { ec2: unsupportedOnEc2 },
        disturbs: 'This powers off the worker that announces the load balancer IP, and starts it again.',
        shows: 'The demo shows which node announces the load balancer IP.',
      }),
    }
  },
  checks,
  disruptiveChecks,
  demo: checks,
})

/** MetalLB runs without its webhook, so the cluster would accept any text, and no Service would get an address. */
export function isRange(text: string): boolean {
  const [, first = '', sign, last = ''] = /^([\d.]+)([-/])([\d.]+)$/.exec(text) ?? []
  if (!isIPv4(first)) return false
  if (sign === '/') return /^\d+$/.test(last) && Number(last) <= 32
  return isIPv4(last) && addressRange(first)[0] <= addressRange(last)[0]
}

const unsupportedOnEc2: Failure = {
  code: 'ec2-no-metallb',
  message: 'MetalLB (load-balancers) cannot work on EC2',
  cause: 'it announces addresses by ARP, and a VPC delivers packets only to addresses that AWS has assigned',
  next: 'Remove load-balancers from vars. Use NodePorts, or HAProxy: load-balancer: { installed: true }.',
}

const invalidRangeError = (addresses: string) =>
  usageError({
    code: 'load-balancers-addresses',
    message: `${JSON.stringify(addresses)} is not a range of addresses`,
    place: 'vars: { load-balancers: { addresses } }',
    next: 'Write the first and last address, such as 10.20.0.200-10.20.0.210, or a network, such as 10.20.0.64/28.',
  })

const occupiedRangeError = (range: string) =>
  usageError({
    code: 'load-balancers-addresses',
    message: `Every address of ${range} belongs to a host of the lab`,
    place: 'vars: { load-balancers: { addresses } }',
    next: 'Set it to addresses that no machine has.',
  })
