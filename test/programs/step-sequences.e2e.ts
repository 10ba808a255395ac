/**
 * Random releases, rollbacks and faults never leave a step half done with exit 0, nor repeat one that has succeeded.
 * Each sequence starts from the state that the one before it has reached. Needs root.
 * Arguments: the number of sequences (21), the seed (1), and a commit whose package is tested instead. Without
 * arguments, the package is linked, because installing it takes longer than the test.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { say } from '../support/log.ts'
import { randomFrom } from '../support/random.ts'
import { minutes } from '../support/step.ts'
import { createLinkedProject, createProjectOf } from '../support/steps/release.ts'
import { type Fault, openStage } from '../support/steps/stage.ts'

const [sequences = 21, seed = 1, commit] = process.argv.slice(2)
const user = await (process.argv.length > 2 ? createProjectOf(commit) : createLinkedProject())
afterAll(user.remove)

/** The files that hold each subject's version, and the number of hooks that a release passes. */
const subjects = [
  { subject: 'freshAfter', files: ['app'], hooks: 1 },
  { subject: 'get', files: ['app'], hooks: 1 },
  { subject: 'done', files: ['app'], hooks: 1 },
  { subject: 'fetchFile', files: ['app'], hooks: 2 },
  { subject: 'archive', files: ['tree/app'], hooks: 2 },
  { subject: 'local', files: ['tree/app'], hooks: 1 },
  { subject: 'around', files: ['a', 'b'], hooks: 2 },
]
const kinds = ['failure', 'timeout', 'lost connection'] as const

/** The lines of the steps' own log at which a version began directly after its success. */
function findRepeats(log: string): readonly string[] {
  const last = new Map<string | undefined, string>()
  return log.split('\n').filter(line => {
    const [event, name, version] = line.split(' ')
    const isRepeat = event === 'began' && last.get(name) === `succeeded ${name} ${version}`
    last.set(name, line)
    return isRepeat
  })
}

describe.concurrent.each(subjects.map((one, index) => ({ ...one, index })))(
  '$subject',
  ({ subject, files, hooks, index }) => {
    const root = usePrivateRoot()
    const folder = join(user.folder, subject)
    const read = (name: string) => readFileSync(join(folder, name), 'utf8').trim()
    const random = randomFrom(Number(seed) * subjects.length + index)
    const below = (limit: number) => Math.floor(random() * limit)
    const history: string[] = []
    const story = () => history.slice(-8).join('\n')

    async function expectState(version: number): Promise<void> {
      // A step of an earlier run must not change the state after this one has ended.
      await root().sh('flock /run/lock/andamio true')
      expect(files.map(read), story()).toEqual(files.map(() => String(version)))
      if (files.includes('tree/app'))
        expect(readdirSync(join(folder, 'tree')), story()).toEqual(['app', `only${version}`])
      expect([read('a.state'), read('b.state'), existsSync(join(folder, 'outage'))], story()).toEqual([
        'in',
        'in',
        false,
      ])
      expect(findRepeats(read('log')), story()).toEqual([])
    }

    /** Follows the advice of a run that has stopped, as a user does who finds the work half done. */
    async function askToRunAgain(advice = ''): Promise<void> {
      const leftover = /delete (.*) or move/.exec(advice)?.[1]
      if (leftover) rmSync(leftover)
      else await root().sh(/echo again .*/.exec(advice)?.[0].replace('sudo ', '') ?? 'false')
    }

    test('has the declared state after every exit 0', { timeout: minutes(60) }, async ({ onTestFinished }) => {
      const stage = await openStage(subject, folder, root())
      onTestFinished(stage.close)
      let [newest, latest, good] = [1, 1, 1]

      async function deploy(version: number, fault?: Fault, mayStop = true): Promise<void> {
        const faultsBefore = stage.met.length
        const { exit, failure } = await stage.deploy(version, fault)
        history.push(
          `version ${version}, ${JSON.stringify(fault) ?? 'no fault'}: exit ${exit} ${JSON.stringify(failure) ?? ''}`,
        )
        latest = version
        if (failure?.code === 'command-in-doubt' && mayStop && ['get', 'done', 'fetchFile'].includes(subject)) {
          await askToRunAgain(failure.next)
          return deploy(version, fault, false)
        }
        if (stage.met.length === faultsBefore) expect(exit, story()).toBe(0)
        if (subject === 'fetchFile') expect(read('app'), story()).toBe(String(exit === 0 ? version : good))
        if (exit !== 0) return
        good = version
        await expectState(version)
      }
      const drawFault = (): Fault => ({
        kind: kinds[below(3)] ?? 'failure',
        skips: below(hooks),
        lingerMilliseconds: below(2) * 800,
      })
      /** A rollback, the same again, any earlier version, or a new one. */
      const drawVersion = () => [good, good, latest, latest, 1 + below(newest)][below(6)] ?? ++newest

      await deploy(1)
      const count = Math.ceil(Number(sequences) / subjects.length)
      for (let sequence = 0; sequence < count; sequence++) {
        await deploy(++newest, drawFault())
        while (random() < 0.4) await deploy(drawVersion(), below(4) ? drawFault() : undefined)
        await deploy(drawVersion())
      }
      expect(stage.met.length).toBeGreaterThanOrEqual(count)
      const faults = kinds.map(kind => `${kind} ${stage.met.filter(other => other === kind).length}`)
      say(`${subject}: ${count} sequences, ${history.length} runs; ${faults.join(', ')}`)
    })
  },
)
