import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { quote } from '../quote.ts'
import { whyNotReadOnly } from './read-only.ts'

/** One script per line. */
const fixture = (name: string): readonly string[] =>
  readFileSync(new URL(`./fixtures/${name}.txt`, import.meta.url), 'utf8')
    .trimEnd()
    .split('\n')

const reads = fixture('reads')
const writes = [...fixture('writes'), 'awk \'# "\n  { print > "x" }\'', 'true\nrm x', 'cat x &\nwait', 'cat <<E\nx\nE']

describe('a script that only reads', () => {
  test.each(reads)('is %j', script => {
    expect(whyNotReadOnly('sh -s', script)).toBeUndefined()
  })

  test.each(writes)('is not %j', script => {
    expect(whyNotReadOnly('sh -s', script)).toBeTypeOf('string')
    expect(whyNotReadOnly(script)).toBeTypeOf('string')
  })

  const wraps: readonly ((script: string) => string)[] = [
    script => `( ${script}\n)`,
    script => `{ ${script}\n}`,
    script => `x=$(exec </dev/null\n${script}\n)`,
    script => `if true; then\n${script}\nfi`,
    script => `while false; do\n${script}\ndone`,
    script => `f() {\n${script}\n}; f`,
    script => `case a in a) ${script}\n;; esac`,
    script => `echo "\${y:-$(\n${script}\n)}"`,
    script => `timeout -k 1 5 sh -c ${quote(script)}`,
    script => `true &&\n{ ${script}\n} || :`,
  ]
  const nested = (scripts: readonly string[]): fc.Arbitrary<string> =>
    fc
      .tuple(fc.constantFrom(...scripts), fc.array(fc.constantFrom(...wraps), { maxLength: 4 }))
      .map(([script, around]) => around.reduce((inner, wrap) => wrap(inner), script))

  test('detects a write at any depth', async () => {
    await fc.assert(
      fc.property(nested(writes), script => whyNotReadOnly('sh -s', script) !== undefined),
      { numRuns: 2000 },
    )
  })

  test('accepts a read at any depth', async () => {
    await fc.assert(
      fc.property(nested(reads), script => whyNotReadOnly('sh -s', script) === undefined),
      { numRuns: 1000 },
    )
  })

  test('needs twice the steps for twice the probes', () => {
    const batch = `${reads.filter(script => script !== 'exec').join('\n')}\n`
    const [some, many] = [stepsFor(batch.repeat(5)), stepsFor(batch.repeat(10))]
    expect(some).toBeGreaterThan(1000)
    expect(many).toBeLessThan(2.1 * some)
  })

  /** Counts how often a pattern is tried on the script, which determines the cost of parsing. */
  function stepsFor(script: string): number {
    const spy = vi.spyOn(RegExp.prototype, 'exec')
    try {
      expect(whyNotReadOnly('sh -s', script)).toBeUndefined()
      return spy.mock.calls.length
    } finally {
      spy.mockRestore()
    }
  }
})
