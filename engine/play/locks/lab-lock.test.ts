import { spawn } from 'node:child_process'
import { mkdir, readdir, readFile, rm, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { identify, type ProcessIdentity } from '../../process/identity.ts'
import { labsFolder, stateFolder } from '../../state/folders.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import { findLockHolder, type Holder, lockLab, removalLockPath, removeStaleLock } from './lab-lock.ts'

const folder = useEmptyFolder()

/** Starts a run; the result has a function that ends it. */
async function startHolder(): Promise<{ readonly holder: Holder; kill(): Promise<void> }> {
  const child = spawn('sleep', ['60'])
  const process = (await identify(child.pid as number)) as ProcessIdentity
  const gone = new Promise(resolve => child.on('exit', resolve))
  return {
    holder: { process, playbook: 'up', who: 'someone@somewhere', since: 'then' },
    async kill() {
      child.kill('SIGKILL')
      await gone
    },
  }
}

async function deadHolder(): Promise<Holder> {
  const { holder, kill } = await startHolder()
  await kill()
  return holder
}

const lockPath = join(folder, 'lock')
const leave = (path: string, holder: Holder) => writeFile(path, JSON.stringify(holder))

/** Creates the lock of a killed process. */
async function leaveDeadLock(): Promise<Holder> {
  const holder = await deadHolder()
  await mkdir(folder, { recursive: true })
  await leave(lockPath, holder)
  return holder
}

it("is held by one run at a time; the other fails with the holder's name and exit status 75", async () => {
  const lock = await lockLab(folder, 'up')
  const error = await lockLab(folder, 'down').catch(error => error)
  expect(error).toMatchObject({
    exit: 75,
    failure: {
      code: 'lab-locked',
      message: expect.stringContaining(`process ${process.pid}`),
      place: join(folder, 'lock'),
    },
  })
  await writeFile(join(folder, 'key'), '')
  await lock.release()
  await (await lockLab(folder, 'down')).release()
  expect(await readdir(folder)).toEqual(['key'])
})

it('identifies its folder uniquely, and the same in every run', async () => {
  await writeFile(join(folder, 'key'), '')
  const seatOf = async (path: string) => {
    const lock = await lockLab(path, 'up')
    await lock.release()
    return lock.stateFolderId
  }
  const here = await seatOf(folder)
  expect([await seatOf(folder), (await seatOf(join(folder, 'other'))) === here]).toEqual([here, false])
})

it('is taken over at once from a run that was killed', async () => {
  await leaveDeadLock()
  await (await lockLab(folder, 'up')).release()
})

it('has one winner when many processes find a stale lock', async () => {
  for (let round = 0; round < 20; round++) {
    await leaveDeadLock()
    const tries = await Promise.allSettled(Array.from({ length: 8 }, () => lockLab(folder, 'up')))
    const won = tries.filter(attempt => attempt.status === 'fulfilled')
    expect(won).toHaveLength(1)
    await won[0]?.value.release()
  }
})

it.each([
  ['empty', ''],
  ['cut off', '{"process":{"pid":1,"start'],
  ['zeroed', '\0'.repeat(160)],
  ['without a holder', 'null'],
])('has no holder, and one winner, if a power loss has left it and its removal lock %s', async (_, text) => {
  await writeFile(lockPath, text)
  await writeFile(removalLockPath(lockPath, 'damaged'), text)
  expect(await findLockHolder(folder)).toBeUndefined()
  const tries = await Promise.allSettled(Array.from({ length: 8 }, () => lockLab(folder, 'down')))
  const refusals = tries.flatMap(attempt => (attempt.status === 'rejected' ? attempt.reason.failure?.code : []))
  expect(refusals).toEqual(Array(7).fill('lab-locked'))
  expect(await readdir(folder)).toEqual(['lock'])
})

describe('a stale lock that another run is removing', () => {
  it('has one winner after several holders of the removal lock were killed in turn', async () => {
    for (let round = 0; round < 10; round++) {
      const [first, second, third] = [await leaveDeadLock(), await deadHolder(), await deadHolder()]
      await leave(removalLockPath(lockPath, first), second)
      await leave(removalLockPath(lockPath, first, second), third)
      const tries = await Promise.allSettled(Array.from({ length: 8 }, () => lockLab(folder, 'up')))
      expect(tries.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
      expect(await readdir(folder)).toEqual(['lock'])
      await rm(lockPath)
    }
  })

  it('is waited for while that run removes it, however long that takes', async () => {
    const [dead, remover] = [await leaveDeadLock(), await startHolder()]
    const right = removalLockPath(lockPath, dead)
    await leave(right, remover.holder)
    await utimes(right, 1, 1)
    let ended = false
    const waiting = lockLab(folder, 'up').finally(() => {
      ended = true
    })
    const started = performance.now()
    await expect.poll(() => performance.now() - started > 200 || ended).toBe(true)
    expect([ended, JSON.parse(await readFile(lockPath, 'utf8'))]).toEqual([false, dead])
    await remover.kill()
    await (await waiting).release()
  })

  it('does not remove the lock that has replaced it, even if a removal lock was late', async () => {
    const dead = await leaveDeadLock()
    const next = await startHolder()
    await leave(lockPath, next.holder)
    const mine = join(folder, 'mine')
    await leave(mine, await deadHolder())
    await removeStaleLock(lockPath, dead, mine)
    await expect(lockLab(folder, 'up')).rejects.toMatchObject({ failure: { code: 'lab-locked' } })
    expect((await readdir(folder)).sort()).toEqual(['lock', 'mine'])
    await next.kill()
  })
})

describe('the folder of a lab', () => {
  beforeEach(() => vi.stubEnv('XDG_STATE_HOME', folder))

  it('is removed if it is empty, and so is the folder of all labs', async () => {
    await (await lockLab(stateFolder('one'), 'down')).release()
    expect(await readdir(folder)).toEqual([])
  })

  it('is removed without touching other labs', async () => {
    await mkdir(stateFolder('other'), { recursive: true })
    await (await lockLab(stateFolder('one'), 'down')).release()
    expect(await readdir(labsFolder())).toEqual(['other'])
  })

  it('is removed, but not a parent that is not the folder of labs', async () => {
    await (await lockLab(join(folder, 'mine', 'one'), 'down')).release()
    expect(await readdir(folder)).toEqual(['mine'])
  })
})
