import type { Instance, NetworkInterface, Volume } from '@aws-sdk/client-ec2'
import { expect, test } from 'vitest'
import { Account } from './account.ts'
import type { Ec2Api } from './api.ts'
import type { Ec2Lab } from './lab.ts'
import { listLeftovers } from './removal.ts'
import { hostTag, idTag, labTag, tagList } from './resource-info.ts'
import { realClock } from './retry.ts'

const Tags = tagList({ [labTag]: 'lab', [idTag]: 'aa', [hostTag]: 'cp' })

/** An account with nothing else in it. */
function labWith(Instances: Instance[], Volumes: Volume[], NetworkInterfaces: NetworkInterface[]): Ec2Lab {
  const empty = async () => ({})
  const api = {
    ...Object.fromEntries(
      ['SecurityGroups', 'KeyPairs', 'Vpcs', 'Subnets', 'InternetGateways'].map(what => [`describe${what}`, empty]),
    ),
    describeInstances: async () => ({ Reservations: [{ Instances }] }),
    describeVolumes: async () => ({ Volumes }),
    describeNetworkInterfaces: async () => ({ NetworkInterfaces }),
  } as unknown as Ec2Api
  const parts = { region: 'us-east-1', clock: realClock, emit: () => undefined, open: () => api }
  const account = new Account({ lab: 'lab', ...parts })
  return { name: 'lab', account, journal: { id: 'aa', pendingResources: [] } } as unknown as Ec2Lab
}

test('things that AWS removes by itself after the last instance are not reported as left over', async () => {
  const ended: Instance = { InstanceId: 'i-1', State: { Name: 'terminated' }, Tags }
  const on = (InstanceId: string, DeleteOnTermination = true) => ({ InstanceId, DeleteOnTermination })
  const lab = labWith(
    [ended, { InstanceId: 'i-2', State: { Name: 'stopped' }, Tags }],
    [
      { VolumeId: 'vol-1', State: 'deleting', Tags },
      { VolumeId: 'vol-2', State: 'in-use', Attachments: [on('i-1')], Tags },
      { VolumeId: 'vol-3', State: 'in-use', Attachments: [on('i-2')], Tags },
      { VolumeId: 'vol-4', State: 'in-use', Attachments: [on('i-1', false)], Tags },
      { VolumeId: 'vol-5', State: 'available', Tags },
    ],
    [
      { NetworkInterfaceId: 'eni-1', Attachment: on('i-1'), TagSet: Tags },
      { NetworkInterfaceId: 'eni-2', TagSet: Tags },
    ],
  )
  expect(await listLeftovers(lab)).toEqual({
    ours: [
      'instance i-2 (cp, stopped)',
      'volume vol-3 (in-use)',
      'volume vol-4 (in-use)',
      'volume vol-5 (available)',
      'network interface eni-2',
    ],
    others: [],
  })
})
