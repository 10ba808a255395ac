// Lets a release grade each rubric of its fixtures on a real API server. A program, because it runs without a network.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { runForText } from '../../engine/process/testing/children.ts'
import { Cluster } from '../../test/support/manifests/cluster.ts'

const [checkout = '', fixtures = ''] = process.argv.slice(2)

/** A failed check ends `grade` with 70, so only the file shows whether it worked. */
async function grade(out: string, ...args: readonly string[]): Promise<void> {
  const argv = [join(checkout, 'playbooks/lib/cli.mjs'), 'grade', ...args, '--out', out]
  const { stdout, stderr } = await runForText(process.execPath, argv, { cwd: fixtures })
  if (!existsSync(join(fixtures, out))) throw new Error(stdout + stderr)
}

const cluster = await Cluster.start()
try {
  const { kubeconfig, folder, program } = cluster.controlPlane
  for (const object of [
    'deployment web --image web',
    'serviceaccount web',
    'rolebinding web --clusterrole view --serviceaccount default:web',
  ])
    execFileSync(program('kubectl'), [
      '--kubeconfig',
      kubeconfig,
      '--cache-dir',
      folder,
      'create',
      ...object.split(' '),
    ])
  for (const file of readdirSync(join(fixtures, 'rubrics'))) {
    const results = `results/${basename(file, '.yaml')}`
    mkdirSync(join(fixtures, results), { recursive: true })
    await grade(`${results}/student.json`, `rubrics/${file}`, '--kubeconfig', kubeconfig, '--student', 'student')
    await grade(`${results}.csv`, `rubrics/${file}`, '--collect', results)
  }
} finally {
  await cluster.stop()
}
