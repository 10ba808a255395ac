import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { figure, say } from '../log.ts'
import { randomFrom } from '../random.ts'
import { accountState, createUntagged } from './account-state.ts'
import { type Rig, smallLab } from './rig.ts'

const ofLab = [{ Name: 'tag-key', Values: ['andamio:lab'] }]

/** Changes by others to a lab, or losses of its files on this machine. */
const damages: Readonly<Record<string, (rig: Rig, random: () => number) => Promise<unknown>>> = {
  'an instance terminated': async (rig, random) =>
    rig.otherUser.terminateInstances({ InstanceIds: await someInstance(rig, random) }),
  'an instance stopped': async (rig, random) =>
    rig.otherUser.stopInstances({ InstanceIds: await someInstance(rig, random) }),
  'rules revoked': async rig => {
    const { SecurityGroups = [] } = await rig.account.describeSecurityGroups({ Filters: ofLab })
    for (const { GroupId = '', IpPermissions = [] } of SecurityGroups.slice(1))
      await rig.account.revokeSecurityGroupIngress({ GroupId, IpPermissions })
  },
  'an added rule': async rig => {
    const { SecurityGroups = [] } = await rig.account.describeSecurityGroups({ Filters: ofLab })
    const [group] = SecurityGroups
    if (group)
      await rig.account.authorizeSecurityGroupIngress({
        ...(group.GroupId ? { GroupId: group.GroupId } : {}),
        IpPermissions: [{ IpProtocol: 'tcp', FromPort: 80, ToPort: 80, IpRanges: [{ CidrIp: '198.51.100.0/24' }] }],
      })
  },
  'the key pair deleted': async rig => {
    const { KeyPairs = [] } = await rig.account.describeKeyPairs({ Filters: ofLab })
    for (const { KeyName = '' } of KeyPairs) await rig.account.deleteKeyPair({ KeyName })
  },
  "the hosts' folders lost": async rig => rm(join(rig.stateFolder, 'hosts'), { recursive: true, force: true }),
  'the login key lost': async rig => rm(join(rig.stateFolder, 'id_ed25519'), { force: true }),
}

async function someInstance(rig: Rig, random: () => number): Promise<string[]> {
  const { Reservations = [] } = await rig.otherUser.describeInstances({ Filters: ofLab })
  const ids = Reservations.flatMap(({ Instances = [] }) => Instances.flatMap(({ InstanceId }) => InstanceId ?? []))
  const id = ids[Math.floor(random() * ids.length)]
  if (id === undefined) throw new Error('there is no instance')
  return [id]
}

/** down removes partly created, damaged and partly removed labs completely, and nothing else. */
export async function partialStates(rig: Rig, count: number, inventory = smallLab): Promise<void> {
  const [left, touched, failed, done] = [[], [], [], new Map<string, number>()] as [
    string[],
    string[],
    string[],
    Map<string, number>,
  ]
  for (let seed = 1; seed <= count; seed++) {
    const random = randomFrom(seed + 5000)
    await rig.reset({ moveSeconds: Math.floor(random() * 20), hiddenSeconds: () => random() * 60 })
    await createUntagged(rig.account)
    const before = await accountState(rig.account)
    await rig.up(inventory, { killAfter: random() < 0.5 ? 1 + Math.floor(random() * 28) : undefined })
    for (let each = 0; each < 1 + Math.floor(random() * 3); each++) {
      const [name = '', damage] = Object.entries(damages)[Math.floor(random() * Object.keys(damages).length)] ?? []
      // A damage to a missing thing fails, and is ignored.
      await damage?.(rig, random).then(
        () => done.set(name, (done.get(name) ?? 0) + 1),
        () => undefined,
      )
    }
    if (random() < 0.5) await rig.down(inventory, { killAfter: 1 + Math.floor(random() * 25) })
    const down = await rig.down(inventory)
    if (down.error !== undefined) failed.push(`seed ${seed}: ${JSON.stringify(down.error)}`)
    const after = await accountState(rig.account)
    left.push(...after.tagged.map(thing => `seed ${seed}: ${thing}`))
    if (after.untagged.join() !== before.untagged.join()) touched.push(`seed ${seed}`)
  }
  for (const text of [...left, ...touched, ...failed]) say(text)
  say(`injuries: ${JSON.stringify(Object.fromEntries(done))}`)
  figure('partial states', count, { atLeast: count }, '')
  figure('kinds of damage', done.size, { atLeast: Object.keys(damages).length }, '')
  figure('things left by down from partial states', left.length, { atMost: 0 }, '')
  figure('neighbours touched', touched.length, { atMost: 0 }, '')
  figure('downs that failed', failed.length, { atMost: 0 }, '')
}
