import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { contenders } from '../peers/contenders.ts'
import { peersEnvironment } from '../peers/environment.ts'
import { Testbed } from '../peers/testbed.ts'
import { timedRun } from '../peers/timed-run.ts'
import { createWorkload } from '../peers/work.ts'
import { nonceOf, type RecordedResponse, withoutNonce } from './answers.ts'
import { runWork } from './run-work.ts'
import { makeKeys, writeInventory } from './simulated-hosts.ts'
import { startSshServer } from './ssh-server.ts'

/**
 * Records the responses of a real converged host: applies the workload to a host, then runs the same playbook against a
 * server that forwards every script to that host.
 */
export async function record(file: string): Promise<void> {
  const peers = await peersEnvironment()
  const testbed = await Testbed.open({ work: createWorkload(20), hosts: 1, delayMilliseconds: 0, native: true }, peers)
  try {
    const { andamio } = contenders
    andamio.assertValid(await timedRun(andamio.command(testbed, peers), testbed.folder), testbed, 'any')
    const answers: RecordedResponse[] = []
    const home = join(testbed.folder, 'recording')
    const { hostKey, userKey, identity } = makeKeys(home)
    const server = await startSshServer({
      hostKey,
      userKey,
      answer: async (_command, script) => {
        const nonce = nonceOf(script)
        if (nonce === undefined) throw new Error(`a converged host got a command that changes something: ${script}`)
        const output = await testbed.runScript(script)
        answers.push({
          script: withoutNonce(script, nonce),
          stdout: withoutNonce(output.stdout, nonce),
          stderr: withoutNonce(output.stderr, nonce),
        })
        return { status: 0, ...output }
      },
    })
    await runWork(writeInventory([server.port], identity, home), {
      home,
      playbook: join(testbed.folder, 'andamio/work.mjs'),
    })
    server.close()
    await writeFile(file, `${JSON.stringify(answers, null, 2)}\n`)
  } finally {
    await testbed.close()
  }
}
