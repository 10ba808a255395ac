import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import { runTool } from '../../../kube/images/tool.ts'
import { addressOf, causesIn } from '../day/student.ts'
import type { TestLab } from '../lab.ts'
import { project } from '../run-playbook.ts'

export const nodes = ['cp', 'worker1', 'worker2', 'worker3']

/** Runs the shipped client through every node of root's default lab: at once, and without a retry. */
export async function expectServed(lab: TestLab): Promise<void> {
  const client = join(project, 'images/file-manager/client/clienteFileManager.mjs')
  const list = async (node: string) =>
    runTool(process.execPath, [client, '--lab', lab.name, await addressOf(lab, node), 'lls'], {
      env: lab.env,
      timeoutSeconds: 60,
    })
  await Promise.all(nodes.map(list))
}

/** Without its routes, a node would send packets for pods out of the lab. The storage host drops them. */
export async function keepPodTrafficInLab(lab: TestLab): Promise<void> {
  const storage = await addressOf(lab, 'nfs')
  await Promise.all(nodes.map(node => lab.on(node, `ip route replace 10.244.0.0/16 via ${storage}`)))
}

/** Runs `status` on a healthy lab, while each CPU of this machine has a busy process in a session of its own. */
export async function expectNoFalseAlarm(lab: TestLab, runs: number): Promise<void> {
  const busy = Array.from({ length: availableParallelism() }, () =>
    spawn('setpriv', ['--pdeathsig', 'KILL', 'yes'], { stdio: 'ignore', detached: true }),
  )
  try {
    for (let run = 0; run < runs; run++) {
      const status = await lab.run('status')
      expect({ exit: status.exit, causes: causesIn(status) }).toEqual({ exit: 0, causes: [] })
    }
  } finally {
    for (const child of busy) child.kill()
  }
}
