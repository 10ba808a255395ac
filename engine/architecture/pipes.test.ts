import { expect, test } from 'vitest'
import { findBypasses } from './sources.ts'

// engine/resources/scripts.test.ts tries every script that a role can have.
test("a shell gets a user's script only with the rule for pipes", () => {
  const startsShell = /'(ba)?sh', \[.*\b(run|script|line)\b|\bpipefail\b(?!\.ts)|\$\(\{$/
  const lacksRule = new RegExp(`^(?!.*withPipefail\\().*(${startsShell.source})`)
  expect(
    findBypasses(lacksRule, {
      'engine/connection/host-key.ts': 'a script of ours',
      'engine/play/steps/local.ts': "zx's `spawn` applies the rule",
      'kube/images/local-images.ts': 'a script of ours',
    }),
  ).toEqual([])
})
