/**
 * The file manager under attack and under load, with the server as in its image, on loopback: mutated frames, sessions
 * split at every byte, odd names, files of every size, slow clients, kills. `npm run e2e -- file-manager`, about two
 * minutes. Arguments select parts; `seed=N` repeats an earlier run.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Random } from '../../images/file-manager/testing/random.ts'
import { Bed } from '../support/file-manager/bed.ts'
import { frameSteps, lorisSteps, nameSteps } from '../support/file-manager/hostile.ts'
import { killSteps, sizeSteps } from '../support/file-manager/transfers.ts'
import { holds, proof, say } from '../support/proof.ts'

const parts = ['sizes', 'frames', 'names', 'dawdlers', 'kills'] as const
const words = process.argv.slice(2)
const selected = words.filter(word => !word.startsWith('seed='))
const seed = words.find(word => word.startsWith('seed='))?.slice('seed='.length)
const wanted = (part: (typeof parts)[number]): boolean => selected.length === 0 || selected.includes(part)

const scratch = mkdtempSync(join(tmpdir(), 'andamio-file-manager-'))
const random = new Random(seed === undefined ? undefined : Number(seed))
let bed: Bed | undefined

async function steps(): Promise<void> {
  holds(
    selected.every(part => (parts as readonly string[]).includes(part)),
    `parts are ${parts.join(', ')}`,
  )
  say(`seed=${random.seed}`)
  bed = await Bed.make(scratch)
  // This part comes first because it measures the client's memory, which is that of this process.
  if (wanted('sizes')) await sizeSteps(bed)
  if (wanted('frames')) await frameSteps(bed, random, 100_000)
  if (wanted('names')) await nameSteps(bed, random, 20_000)
  if (wanted('dawdlers')) await lorisSteps(bed, 500, 100)
  if (wanted('kills')) await killSteps(bed, random, 50)
}

await proof('the file manager under attack and under load', steps, async () => {
  await bed?.close()
  rmSync(scratch, { recursive: true, force: true })
})
