/**
 * Compares `up --check` of Vagrant and Multipass with that of local hosts, without a network and with an empty cache.
 * The goal is at most twice the time. Needs root and an idle machine; one minute.
 *
 *   npx tsx bench/dry-run.ts
 */
import assert from 'node:assert'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { project } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const rounds = 5

function measure(inventory: string): Sample {
  const home = mkdtempSync(join(tmpdir(), 'andamio-dry-run-'))
  const command = [process.execPath, 'playbooks/lib/cli.mjs', 'up', '--check', '--inventory', inventory]
  const env = { PATH: process.env.PATH, HOME: home, LIBVIRT_DEFAULT_URI: `qemu+unix:///system?socket=${home}/none` }
  const began = performance.now()
  const { status, stdout } = spawnSync('unshare', ['--net', ...command], { cwd: project, env, encoding: 'utf8' })
  const seconds = (performance.now() - began) / 1000
  rmSync(home, { recursive: true })
  assert(status === 2 || status === 3, stdout)
  return { seconds }
}

const samples = { local: [] as Sample[], vagrant: [] as Sample[], multipass: [] as Sample[] }
for (let round = 0; round < rounds; round++)
  for (const [inventory, runs] of Object.entries(samples)) runs.push(measure(inventory))
for (const [inventory, runs] of Object.entries(samples))
  console.log(`${inventory}: ${(medianSeconds(runs) / medianSeconds(samples.local)).toFixed(2)} times local`)
await saveResults({ cells: [{ cell: 'dry-run', title: '`up --check`, offline', commit: currentCommit(), samples }] })
await writePerformancePage()
