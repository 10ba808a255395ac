/**
 * The file manager under attack and under load, with the server as in its image, on loopback: mutated frames, sessions
 * split at every byte, odd names, files of every size, slow clients, kills. `npm run e2e -- file-manager`, about two
 * minutes. An argument is the seed of an earlier run.
 */

import { afterAll } from 'vitest'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { Random } from '../../images/file-manager/testing/random.ts'
import { Bed } from '../support/file-manager/bed.ts'
import { frameSteps, lorisSteps, nameSteps } from '../support/file-manager/hostile.ts'
import { killSteps, sizeSteps } from '../support/file-manager/transfers.ts'
import { say } from '../support/log.ts'

const [seed] = process.argv.slice(2)
const scratch = useSharedFolder()
const random = new Random(seed === undefined ? undefined : Number(seed))
say(`seed=${random.seed}`)
const bed = await Bed.make(scratch)
// This part comes first because it measures the client's memory, which is that of this process.
sizeSteps(bed)
frameSteps(bed, random, 100_000)
nameSteps(bed, random, 20_000)
lorisSteps(bed, 500, 100)
killSteps(bed, random, 50)

afterAll(() => bed.close())
