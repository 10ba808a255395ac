/**
 * Gives the commands, under a cap of 1 GiB, an input past each size limit, and one of ten times the usual size.
 * Needs root, GNU time, docker-compose and an idle machine; about two minutes.
 * node bench/limits.ts [PATTERN OF INPUTS]
 */
import assert from 'node:assert'
import { rmSync } from 'node:fs'
import { figure } from '../test/support/log.ts'
import { type Input, inputs } from './limits/inputs.ts'
import { inSandbox, type Measured } from './sandbox.ts'

const chosen = new RegExp(process.argv[2] ?? '')
/** A plan exits with 2 or 3. */
const isRefusal = ({ exit }: Measured): boolean => exit === null || exit > 3

await inSandbox(async sandbox => {
  async function measure({ command, files, finish }: Input, size: number): Promise<Measured> {
    const project = sandbox.writeProject(files(size))
    finish?.(project, size)
    return sandbox.measure(project, ...command).finally(() => rmSync(project, { recursive: true }))
  }

  const warmed = new Set<readonly string[]>()
  for (const [name, input] of Object.entries(inputs).filter(([name]) => chosen.test(name))) {
    // The first run of a command builds the bundle of its sources.
    if (!warmed.has(input.command)) await measure(input, 1)
    warmed.add(input.command)
    if (input.past) {
      const [size, refusal] = input.past
      const run = await measure(input, size)
      assert(
        isRefusal(run) && refusal.test(run.output),
        `${name}: no refusal with ${refusal}\n${run.output.slice(-2000)}`,
      )
      figure(`${name}, ${size} refused with ${run.mebibytes.toFixed(0)} MiB`, run.seconds, { atMost: 3 }, 's')
    }
    if (input.usual) {
      const [usual, tenfold] = [await measure(input, input.usual), await measure(input, 10 * input.usual)]
      for (const run of [usual, tenfold]) assert(!isRefusal(run), `${name}: ${run.output.slice(-2000)}`)
      for (const [field, unit] of [
        ['seconds', 's'],
        ['mebibytes', 'MiB'],
      ] as const) {
        const title = `${name}, tenfold ${input.usual}, ${tenfold[field].toFixed(1)} ${unit}`
        figure(title, tenfold[field] / usual[field], { atMost: 12 }, 'times that')
      }
    }
  }
})
