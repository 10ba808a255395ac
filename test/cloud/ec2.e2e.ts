/**
 * The provider `ec2` against moto, behind a proxy that adds the faults of AWS. Boots no host.
 * npm run e2e -- ec2 [SEEDS [FIRST]]
 */
import { badInput } from '../support/ec2/bad-input.ts'
import { bastion } from '../support/ec2/bastion.ts'
import { endedEarly } from '../support/ec2/ended-early.ts'
import { foreignThings } from '../support/ec2/foreign-things.ts'
import { ownNetwork } from '../support/ec2/own-network.ts'
import { partialStates } from '../support/ec2/partial-states.ts'
import { posture } from '../support/ec2/posture.ts'
import { Rig } from '../support/ec2/rig.ts'
import { seededRuns } from '../support/ec2/seeded-runs.ts'
import { simpleLife } from '../support/ec2/simple-life.ts'
import { atAcademy, expiringCredentials, onFreePlan } from '../support/ec2/student-accounts.ts'
import { stopAndStart, timeToLive } from '../support/ec2/time-to-live.ts'
import { growsFromRelease, killedWhileSpreading, spreadOverZones, withFewerZones } from '../support/ec2/zones.ts'
import { proof, prove } from '../support/proof.ts'

const [seeds = '500', from = '1'] = process.argv.slice(2)
const rig = await Rig.start()

await proof(
  'labs on EC2, with moto behind a proxy that adds the faults of AWS',
  async () => {
    await prove('a lab is planned, created, left unchanged, and removed', () => simpleLife(rig))
    await prove('an interrupted run reports what it leaves', () => endedEarly(rig))
    await prove('hosts expire by themselves', () => timeToLive(rig))
    await prove('a stopped lab starts again, also after its expiry', () => stopAndStart(rig))
    await prove("an account on AWS's free plan", () => onFreePlan(rig))
    await prove('an account of AWS Academy', () => atAcademy(rig))
    await prove('credentials that expire during a run', () => expiringCredentials(rig))
    await prove('a lab with a network of its own', () => ownNetwork(rig, Math.ceil(Number(seeds) / 5), 20))
    await prove('control planes are spread over zones', () => spreadOverZones(rig))
    await prove('fewer zones than control planes', () => withFewerZones(rig))
    await prove('a growth over zones that is killed', () => killedWhileSpreading(rig))
    for (const commit of ['f7dc5fe', 'c265968'])
      await prove(`a lab of ${commit} grows over zones`, () => growsFromRelease(rig, commit))
    await prove('hosts behind a jump host', () => bastion(rig))
    await prove('bad input', () => badInput(rig))
    await prove("resources of others with the lab's name", () => foreignThings(rig))
    await prove(`${seeds} runs with random faults`, () => seededRuns(rig, Number(from), Number(seeds)))
    await prove('down removes random partial states', () => partialStates(rig, 50))
    await prove('every inventory gives secure hosts', () => posture(rig, 100))
  },
  () => rig.stop(),
)
