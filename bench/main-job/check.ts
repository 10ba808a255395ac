/** Checks a contender's result from outside, with the client and the hosts' own programs. Nothing is tried again. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { runTool } from '../../kube/images/tool.ts'
import { versions } from '../../kube/versions.ts'
import { expectServed, nodes } from '../../test/support/course/clients.ts'
import { addressOf } from '../../test/support/day/student.ts'
import type { TestLab } from '../../test/support/lab.ts'
import { client, heldPackages } from './project.ts'

export async function checkLab(lab: TestLab): Promise<void> {
  await expectServed(lab)
  await Promise.all([checkTransfer(lab), checkObjects(lab), checkHosts(lab)])
}

/** A file goes in through one node, lies on the storage host, and comes out through another node. */
async function checkTransfer(lab: TestLab): Promise<void> {
  const cwd = await mkdtemp(join(lab.folder, 'transfer-'))
  const [name, content] = [`${randomUUID()}.txt`, randomUUID()]
  const transfer = async (node: string, verb: string) =>
    runTool(process.execPath, [client, '--lab', lab.name, await addressOf(lab, node), verb, name], {
      cwd,
      env: lab.env,
      timeoutSeconds: 60,
    })
  writeFileSync(join(cwd, name), content)
  await transfer('worker1', 'upload')
  assert.equal(await lab.on('nfs', `cat /mnt/nfs-share/FileManagerDir/${name}`), content)
  await rm(join(cwd, name))
  await transfer('worker3', 'download')
  assert.equal(readFileSync(join(cwd, name), 'utf8'), content)
  await rm(cwd, { recursive: true })
}

const expectedObjects = [
  ...nodes.map(node => `${node} v${versions.kubernetes.version} True`),
  'broker-deployment 1',
  'server-deployment 3',
  'coredns 2',
  'probe 3',
]

async function checkObjects(lab: TestLab): Promise<void> {
  const ofNodes = '{.status.nodeInfo.kubeletVersion} {.status.conditions[?(@.type=="Ready")].status}'
  const columns = `{range .items[*]}{.metadata.name} ${ofNodes} {.status.readyReplicas}{"\\n"}{end}`
  const found = await lab.kubectl(`get nodes,deployments --all-namespaces --output 'jsonpath=${columns}'`)
  const lines = found.trim().split('\n')
  assert.deepEqual(lines.map(line => line.trim().replace(/ +/g, ' ')).sort(), expectedObjects.toSorted())
}

/** What lets the lab survive a reboot and an `apt upgrade`. */
async function checkHosts(lab: TestLab): Promise<void> {
  const expectEnabled = (...units: readonly string[]) => units.map(unit => `systemctl -q is-enabled ${unit}\n`).join('')
  async function checkNode(node: string): Promise<void> {
    const selections = await lab.on(node, `${expectEnabled('containerd', 'kubelet')}dpkg --get-selections`)
    const held = selections.match(/^\S+(?=\s+hold$)/gm) ?? []
    assert.deepEqual(held.toSorted(), heldPackages.toSorted(), `held packages of ${node}`)
  }
  await Promise.all([...nodes.map(checkNode), lab.on('nfs', expectEnabled('nfs-server', 'docker-registry'))])
}
