/** Checkpoints of clusters: the default lab is wrecked while it has users, and kubeadm is practised twice. Needs root. */
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect } from 'vitest'
import { $ } from 'zx'
import type { Result } from '../../course/commands/grade/result.ts'
import { DatabaseUser, onNode, writeDatabases } from '../support/day/database.ts'
import { addressOf, FileUser } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds, project } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const patience = { timeout: minutes(3), interval: 1000 }

describe('the default lab', () => {
  const lab = useNewLab({ name: 'rewind', from: 'local' })
  const files = new FileUser(lab)
  let database: DatabaseUser
  let uploading: Promise<void> | undefined
  let areUsersDone = false
  const countWrites = () => ({ files: files.acknowledged.length, rows: database.acknowledged.length })
  let saved: ReturnType<typeof countWrites>

  async function keepUploading(): Promise<void> {
    // A failed upload was not acknowledged, which is all that counts.
    while (!areUsersDone) await Promise.allSettled([files.upload(), sleep(5000)])
  }

  async function stopUsers(): Promise<void> {
    areUsersDone = true
    await Promise.all([uploading, database?.stop()])
  }
  afterAll(stopUsers)

  async function expectForwarding(): Promise<void> {
    const socket = connect(onNode.nodePort, '127.0.0.1')
    await once(socket, 'connect').finally(() => socket.destroy())
  }

  async function awaitWrites(): Promise<void> {
    const before = countWrites()
    await expect.poll(() => countWrites().files, patience).toBeGreaterThan(before.files + 1)
    await expect.poll(() => countWrites().rows, patience).toBeGreaterThan(before.rows + 1)
  }

  step(
    'is saved while the client and a database write',
    async () => {
      await lab.succeed('up', '--yes')
      await lab.on(onNode.host, `install -d -o 10001 -g 10001 ${onNode.folder}`)
      await writeDatabases(join(lab.folder, 'notes'))
      await lab.extend({ apps: { notes: './notes' } })
      await lab.succeed('up', '--yes')
      await lab.succeed('forward', '--background')
      database = new DatabaseUser(await addressOf(lab, 'worker3'), onNode)
      uploading = keepUploading()
      await awaitWrites()
      const save = lab.start('checkpoint', 'save', 'working')
      // No host runs while the disks are copied.
      await save.until(event => event.type === 'progress' && event.ended === 'ok')
      saved = countWrites()
      expect((await save.done).exit).toBe(0)
      await awaitWrites()
      await stopUsers()
      await expectForwarding()
    },
    firstUp,
  )

  step('is wrecked and reverted, and has exactly the writes from before the save', async () => {
    await lab.kubectl('delete namespace probe --wait=false')
    await lab.on('cp', 'rm -r /etc/kubernetes')
    await lab.on('worker2', 'rm -rf /usr 2>/dev/null || :; [ ! -e /usr/bin/rm ]', 600)
    await lab.succeed('checkpoint', 'revert', 'working', '--yes')
    // The client may have repeated the one upload that the shutdown interrupted, which then is on both sides.
    const certain = files.acknowledged.toSpliced(saved.files, 1)
    expect(await files.findLost(certain)).toEqual(certain.slice(saved.files))
    const ids = await database.readIds()
    expect(database.acknowledged.filter(id => ids.has(id))).toEqual(database.acknowledged.slice(0, saved.rows))
    say(`kept ${JSON.stringify(saved)} of ${JSON.stringify(countWrites())}`)
    await expectForwarding()
    await lab.succeed('status')
    expect(changedIds(await lab.succeed('up'))).toEqual([])
  })

  step(
    'has certificates that expire after a save, which up renews after the revert',
    async () => {
      // Long enough for the save to see a working cluster.
      const validSeconds = 180
      await lab.on(
        'cp',
        `sed '/^kind: ClusterConfiguration/a certificateValidityPeriod: ${validSeconds}s' /var/lib/andamio/kubeadm-init.yaml >/run/short.yaml
kubeadm certs renew all --config /run/short.yaml`,
      )
      const expired = sleep(validSeconds * 1000)
      // The checkpoint is complete by then, and its hosts could not come back before the expiry.
      const save = lab.start('checkpoint', 'save', 'ageing')
      expect(await save.until(event => event.type === 'play.end' && event.play === 'Start the hosts')).toBeDefined()
      save.kill('SIGINT')
      await Promise.all([save.done, expired])
      const { stderr } = await lab.succeed('checkpoint', 'revert', 'ageing', '--yes')
      expect(stderr).toContain('certificates have expired')
      await lab.succeed('up')
      expect(await files.findLost(files.acknowledged.slice(0, saved.files))).toEqual([])
      await lab.succeed('status')
    },
    minutes(25),
  )
})

describe('the inventory kubeadm', () => {
  const lab = useNewLab({ name: 'twice', from: 'kubeadm' })
  const shell = $({ cwd: project, env: { ...process.env, ...lab.env }, quiet: true })

  async function grade(): Promise<Result['total']> {
    const out = join(lab.folder, 'result.json')
    rmSync(out, { force: true })
    await shell`node playbooks/lib/cli.mjs grade kubeadm --inventory ${lab.inventory} --yes --out ${out}`.nothrow()
    return JSON.parse(readFileSync(out, 'utf8')).total
  }

  async function solve(): Promise<void> {
    await shell`bash rubrics/solutions/kubeadm.sh ${lab.inventory}`
    await expect.poll(grade, patience).toEqual({ earned: 10, possible: 10, notGraded: 0 })
  }

  step(
    'is saved and solved',
    async () => {
      await lab.succeed('up')
      await lab.succeed('checkpoint', 'save', 'fresh')
      await solve()
    },
    firstUp,
  )

  step('has the points of a new lab after a revert, and is solved again', async () => {
    await lab.succeed('checkpoint', 'revert', 'fresh', '--yes')
    expect(await grade()).toEqual({ earned: 0, possible: 10, notGraded: 0 })
    await solve()
  })
})
