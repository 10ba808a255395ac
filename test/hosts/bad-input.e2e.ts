/**
 * Mistakes of users and faults of hosts, on real hosts: nothing is lost, and there is one clear error with its place,
 * its cause and a next step. Boots two hosts; needs root. `npm run e2e -- bad-input`, about twenty minutes, ten of which
 * are the timeout for a package lock; `npm run e2e -- bad-input usage reaching` runs only these parts.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { firstBootSteps, userData } from '../support/bad-input/first-boot.ts'
import { LabOfOne } from '../support/bad-input/lab-of-one.ts'
import { makeKey, reachingSteps } from '../support/bad-input/reaching.ts'
import { lockThatStays, loginSteps, stateSteps, turnSteps } from '../support/bad-input/states.ts'
import { usageSteps } from '../support/bad-input/usage.ts'
import { equal, holds, proof, prove } from '../support/proof.ts'

const parts = ['usage', 'reaching', 'first-boot', 'lock', 'states', 'login', 'turns'] as const
const selected = process.argv.slice(2)
const wanted = (...some: readonly (typeof parts)[number][]): boolean =>
  selected.length === 0 || some.some(part => selected.includes(part))

const scratch = await mkdtemp(join(tmpdir(), 'andamio-bad-'))
const env = { XDG_STATE_HOME: join(scratch, 'state') }
const userDataFile = join(scratch, 'user-data')
const cloud = new LabOfOne('badcloud', scratch, env, { image: 'cloud', userData: userDataFile })
const plain = new LabOfOne('bad', scratch, env)

async function steps(): Promise<void> {
  holds(
    selected.every(part => (parts as readonly string[]).includes(part)),
    `parts are ${parts.join(', ')}`,
  )
  await makeKey(scratch)
  await writeFile(userDataFile, userData)
  if (wanted('usage')) await usageSteps(scratch, env)
  if (wanted('reaching')) await reachingSteps(scratch, env)
  if (wanted('first-boot')) await firstBootSteps(cloud)
  const lockHost = wanted('first-boot') ? cloud : plain
  if (wanted('states', 'login', 'turns') || (wanted('lock') && lockHost === plain)) {
    await prove('a host is created and prepared, and a second run changes nothing', async () => {
      equal((await plain.run()).exit, 0, 'exit status')
      const { exit, end } = await plain.run()
      equal([exit, end?.hosts.one?.changed], [0, 0], 'exit status and changes')
    })
  }
  const lockStays = wanted('lock') ? await lockThatStays(lockHost) : undefined
  if (wanted('states')) await stateSteps(plain)
  if (wanted('login')) await loginSteps(plain, scratch, env)
  if (wanted('turns')) await turnSteps(plain)
  await lockStays?.()
}

await proof('mistakes and faults cause one clear error, and no loss', steps, async () => {
  await Promise.all([plain.down(), cloud.down()])
  await rm(scratch, { recursive: true, force: true })
})
