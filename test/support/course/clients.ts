import { join } from 'node:path'
import { runTool } from '../../../kube/images/tool.ts'
import { addressOf } from '../day/student.ts'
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
