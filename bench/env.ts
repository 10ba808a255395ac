/**
 * Compares `kubectl get nodes` after `andamio env` with the bare program, which gets one kubeconfig file. The runs
 * alternate. Needs an idle machine with a running lab; under a minute.
 *
 *   eval "$(npx andamio env)" && node bench/env.ts
 */
import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { terminalLayout } from '../kube/terminal.ts'
import { figure } from '../test/support/log.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, saveResults } from './results.ts'

const { ANDAMIO_ENV } = process.env
assert(ANDAMIO_ENV, 'First run: eval "$(npx andamio env)"')
const [warmUps, rounds] = [2, 31]

function measure(program: string, env: NodeJS.ProcessEnv = {}): number {
  const began = performance.now()
  execFileSync(program, ['get', 'nodes'], { env: { ...process.env, ...env }, stdio: 'pipe' })
  return Math.round(performance.now() - began) / 1000
}

const folder = mkdtempSync(join(tmpdir(), 'andamio-bench-'))
try {
  const bare = { KUBECONFIG: join(folder, 'config'), KUBECACHEDIR: join(folder, 'cache') }
  writeFileSync(bare.KUBECONFIG, execFileSync('kubectl', ['config', 'view', '--minify', '--raw']), { mode: 0o600 })
  const [program] = readFileSync(terminalLayout(ANDAMIO_ENV).program, 'utf8').split('\n')
  assert(program, 'This machine has no kubectl.')
  const measureBoth = () => ({ env: measure('kubectl'), bare: measure(program, bare) })
  const runs = Array.from({ length: warmUps + rounds }, measureBoth).slice(warmUps)
  const samples = { andamio: runs.map(run => ({ seconds: run.env })), bare: runs.map(run => ({ seconds: run.bare })) }
  const [title, ratio] = [
    '`kubectl get nodes` after `env`',
    medianSeconds(samples.andamio) / medianSeconds(samples.bare),
  ]
  figure(title, ratio, { atMost: 1.3 }, "times the bare program's")
  await saveResults({ cells: [{ cell: 'env-kubectl', title, commit: currentCommit(), samples }] })
  await writePerformancePage()
} finally {
  rmSync(folder, { recursive: true })
}
