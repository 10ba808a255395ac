/**
 * Mistakes of users and faults of hosts, on real hosts: nothing is lost, and there is one clear error with its place,
 * its cause and a next step. Boots two hosts; needs root. `npm run e2e -- bad-input`, about twenty minutes, ten of which
 * are the timeout for a package lock.
 */

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect } from 'vitest'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { firstBootSteps, userData } from '../support/bad-input/first-boot.ts'
import { LabOfOne } from '../support/bad-input/lab-of-one.ts'
import { makeKey, reachingSteps } from '../support/bad-input/reaching.ts'
import { loginSteps, stateSteps, turnSteps } from '../support/bad-input/states.ts'
import { usageSteps } from '../support/bad-input/usage.ts'

const scratch = useSharedFolder()
const env = { XDG_STATE_HOME: join(scratch, 'state') }
const userDataFile = join(scratch, 'user-data')
const cloud = new LabOfOne('badcloud', { image: 'cloud', userData: userDataFile })
const plain = new LabOfOne('bad')

beforeAll(async () => {
  await makeKey(scratch)
  await writeFile(userDataFile, userData)
})

describe('usage', () => usageSteps(scratch, env))
describe('reaching', () => reachingSteps(scratch, env))
describe('first boot', () => firstBootSteps(cloud))

describe('on a prepared host', () => {
  beforeAll(async () => {
    expect((await plain.run()).exit, 'exit status').toBe(0)
    const { exit, end } = await plain.run()
    expect([exit, end?.hosts.one?.changed], 'exit status and changes of a second run').toEqual([0, 0])
  })
  stateSteps(plain)
  loginSteps(plain, scratch, env)
  turnSteps(plain)
})
