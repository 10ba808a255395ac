/**
 * Times two commands that need no lab, `--help` and `init` of the example assignment, beside those of another checkout.
 * The runs alternate. Needs an idle machine; about a minute.
 *
 *   node bench/start.ts CHECKOUT [ROUNDS]
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { figure } from '../test/support/log.ts'
import { project } from '../test/support/run-playbook.ts'
import { currentCommit, medianSeconds, type Sample, saveResults } from './results.ts'

const [baseline, rounds = 21] = process.argv.slice(2)
assert(baseline, 'Name the checkout to compare with')

const checkouts = { release: resolve(baseline), andamio: project }
const names = ['release', 'andamio'] as const
const commands = { help: ['--help'], init: ['init', '--from', 'local'] }
const warmUps = 2
const folder = mkdtempSync(join(tmpdir(), 'andamio-bench-'))
const cwd = join(folder, 'practica')

function measure(checkout: string, args: readonly string[]): Sample {
  rmSync(join(cwd, 'andamio.yaml'), { force: true })
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state') }
  const began = performance.now()
  execFileSync(process.execPath, [join(checkout, 'playbooks/lib/cli.mjs'), ...args], { cwd, env, stdio: 'pipe' })
  return { seconds: Math.round(performance.now() - began) / 1000 }
}

try {
  cpSync(join(project, 'test/support/assignment/practica'), cwd, { recursive: true })
  for (const [name, args] of Object.entries(commands)) {
    const samples = { release: [] as Sample[], andamio: [] as Sample[] }
    for (let round = -warmUps; round < Number(rounds); round++)
      for (const contender of round % 2 ? names : names.toReversed()) {
        const sample = measure(checkouts[contender], args)
        if (round >= 0) samples[contender].push(sample)
      }
    const title = `\`${args[0]}\``
    const ratio = medianSeconds(samples.andamio) / medianSeconds(samples.release)
    figure(title, ratio, { atMost: 1.05 }, `times the other checkout's ${medianSeconds(samples.release)} s`)
    await saveResults({ cells: [{ cell: `start-${name}`, title, commit: currentCommit(), samples }] })
  }
} finally {
  rmSync(folder, { recursive: true })
}
