import { type Ec2ErrorCode, type ErrorResponse, errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import type { Faults } from './faults.ts'
import type { Memory } from './memory.ts'
import { child, type Element, keep, textOf } from './xml.ts'

type Hiding = Pick<Faults, 'hiddenSeconds' | 'lagSeconds'>

/** Path of the new thing's id in an answer. */
const made: Readonly<Record<string, readonly string[]>> = {
  CreateInternetGateway: ['internetGateway', 'internetGatewayId'],
  CreateSecurityGroup: ['groupId'],
  CreateSubnet: ['subnet', 'subnetId'],
  CreateVpc: ['vpc', 'vpcId'],
  ImportKeyPair: ['keyPairId'],
}
const listed: Readonly<Record<string, readonly [list: string, id: string]>> = {
  DescribeInternetGateways: ['internetGatewaySet', 'internetGatewayId'],
  DescribeKeyPairs: ['keySet', 'keyPairId'],
  DescribeSecurityGroups: ['securityGroupInfo', 'groupId'],
  DescribeSubnets: ['subnetSet', 'subnetId'],
  DescribeVpcs: ['vpcSet', 'vpcId'],
}

/** Error code of AWS for a thing that it does not know yet. */
const notFound: Readonly<Record<string, Ec2ErrorCode>> = {
  i: 'InvalidInstanceID.NotFound',
  igw: 'InvalidInternetGatewayID.NotFound',
  sg: 'InvalidGroup.NotFound',
  subnet: 'InvalidSubnetID.NotFound',
  vpc: 'InvalidVpcID.NotFound',
}

/** Hides what this call has created, also under the name that other calls use for it. */
export function hideMade(memory: Memory, action: string, answer: Element, name: string, hiding: Hiding): void {
  const path = made[action]
  if (!path) return
  const times = [hiding.hiddenSeconds?.() ?? 0, hiding.lagSeconds?.() ?? 0] as const
  memory.hide(textOf(answer, ...path), ...times)
  if (action === 'ImportKeyPair') memory.hide(name, ...times)
}

/** Removes things from a list that are still hidden. */
export function leaveOutHidden(memory: Memory, action: string, answer: Element): void {
  const [list, id] = listed[action] ?? []
  if (list && id) keep(child(answer, list), item => !memory.isHidden(textOf(item, id)))
}

export function unknownThing(id: string): ErrorResponse {
  const code = notFound[id.split('-')[0] ?? '']
  if (code === undefined) throw new Error(`no error code for a missing ${id}`)
  return errorResponse(code, id)
}
