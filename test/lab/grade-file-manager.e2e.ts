/** The file manager's rubric on the default lab: its variants earn rising points, and each check fails for a mistake. */
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Result } from '../../course/commands/grade/result.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import { fileManagerMistakes } from '../support/file-manager-lab/mistakes.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const lab = useNewLab({ name: 'graded', from: 'local' })
const patience = { timeout: minutes(3) }
let latest: Result | undefined

async function grade(): Promise<Result> {
  const out = join(lab.folder, 'result.json')
  await rm(out, { force: true })
  const args = ['grade', 'file-manager', '--inventory', lab.inventory, '--yes', '--out', out]
  const options = { env: { ...process.env, ...lab.env }, timeoutSeconds: 180 }
  const { stdout } = await runForText(process.execPath, [join(project, 'playbooks/lib/cli.mjs'), ...args], options)
  say(stdout)
  latest = JSON.parse(await readFile(out, 'utf8')) as Result
  return latest
}

const idsThat = (outcome: string, result: Result | undefined): readonly string[] =>
  result?.checks.flatMap(mark => (mark.outcome === outcome ? mark.id : [])) ?? []

async function expectFailure(ids: readonly string[], plantMistake: () => Promise<unknown>): Promise<void> {
  expect(idsThat('passed', latest ?? (await grade()))).toEqual(expect.arrayContaining([...ids]))
  await plantMistake()
  await expect.poll(async () => idsThat('failed', await grade()), patience).toEqual(expect.arrayContaining([...ids]))
}

for (const [variant, earned] of Object.entries({ none: 1, basic: 5, advanced1: 7, advanced2: 10 }))
  step(
    `the variant ${variant} earns ${earned} of 10 points`,
    async () => {
      await lab.extend({ vars: { 'file-manager': { variant } } })
      await lab.succeed('up', '--yes')
      expect((await grade()).total).toEqual({ earned, possible: 10, notGraded: 0 })
    },
    firstUp,
  )

step('each check fails for a planted mistake', async () => {
  await expectFailure(['export'], () => lab.on('nfs', 'exportfs -o ro 192.0.2.1:/mnt/nfs-share'))
  const targetPort = JSON.stringify([{ op: 'add', path: '/spec/ports/0/targetPort', value: 1 }])
  await expectFailure(['reachable'], () => lab.kubectl(`patch service broker-service --type json -p '${targetPort}'`))
  for (const { ids, object, patch } of fileManagerMistakes) {
    const failing = ids.includes('replicas') ? [...ids, 'spread', 'nfs-mounted'] : ids
    await expectFailure(failing, () => lab.kubectl(`patch ${object} --type json -p '${patch}'`))
  }
  await expectFailure(['nodes'], () => lab.on('worker3', 'systemctl stop kubelet'))
})
