import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { expect } from 'vitest'
import { say } from '../../test/support/log.ts'

/** Runs a script in this folder, prints its output, and returns the elapsed seconds. */
export async function runScript(name: string, ...args: readonly string[]): Promise<number> {
  const began = performance.now()
  const script = fileURLToPath(new URL(name, import.meta.url))
  const child = spawn('sh', [script, ...args], { stdio: ['ignore', 'pipe', 'pipe'], timeout: 40 * 60_000 })
  for (const stream of [child.stdout, child.stderr])
    createInterface({ input: stream }).on('line', line => say(`  by hand: ${line}`))
  const [code] = (await once(child, 'close')) as [number | null]
  expect(code, `exit status of ${name}`).toBe(0)
  return (performance.now() - began) / 1000
}
