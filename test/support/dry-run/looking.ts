import assert from 'node:assert'
import { join } from 'node:path'
import { expect } from 'vitest'
import { readExecLog } from '../exec-log.ts'
import type { TestLab } from '../lab.ts'
import { say } from '../log.ts'
import { changedIds, type PlaybookResult } from '../run-playbook.ts'
import { nodeDiffers, noteNode } from './purity.ts'

const hosts = ['cp', 'worker1', 'nfs'] as const

/** All playbooks that only read, with their arguments. */
const looks: readonly (readonly [playbook: string, args: readonly string[], logs: boolean])[] = [
  ['up', ['--check', '--diff'], true],
  ['up', ['--check', '--limit', 'workers'], true],
  ['drift', [], true],
  ['doctor', [], true],
  ['down', ['--check'], true],
  ['status', [], false],
  ['expired', [], false],
]

const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'
const columns = (...fields: readonly string[]) => fields.map(field => `${field}:.metadata.${field}`).join(',')

/**
 * Prints every object with its version, or its generation if it has one, so that status updates do not count. For pods
 * and nodes, only the declared fields are included.
 */
const objects = `
theirs='^(events|leases|nodes|pods|componentstatuses|endpoints|endpointslices)([.]|$)'
kinds=$(${kubectl} api-resources --verbs=list -o name | grep -vE "$theirs" | paste -sd,)
${kubectl} get "$kinds" -A --ignore-not-found --no-headers \\
  -o custom-columns=kind:.kind,${columns('namespace', 'name', 'uid', 'generation', 'resourceVersion', 'labels', 'annotations')} |
  awk '$5 != "<none>" { $6 = "" } { print }' | grep -v bootstrap-token | sort
${kubectl} get pods -A --no-headers -o custom-columns=${columns('name', 'uid', 'generation')} | sort
${kubectl} get nodes -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.uid} {.metadata.labels} {.spec}{"\\n"}{end}'`

const ends = new Set<number | null>([0, 2, 3, 70])

/**
 * Playbooks that only read change nothing: files, packages, units, mounts and settings of every host have the same
 * checksums, so have all objects of the cluster, and every command on a host was one that only reads.
 */
export async function onlyLooks(lab: TestLab): Promise<void> {
  // The cluster removes this signature by itself, a minute after `kubeadm init`.
  const readInfo = () => lab.kubectl('-n kube-public get configmap cluster-info -o yaml')
  await expect.poll(readInfo, { timeout: 180_000, interval: 3000 }).not.toContain('jws-kubeconfig')
  const before = await lab.on('cp', objects)
  assert(before.split('\n').length > 100, 'there are objects to compare')
  for (const host of hosts) await lab.on(host, noteNode)
  const log = join(lab.folder, 'commands.jsonl')
  for (const [playbook, args, logs] of looks) {
    const { exit } = await lab.start(playbook, ...args, ...(logs ? ['--exec-log', log] : [])).done
    assert(ends.has(exit), `${playbook} ${args.join(' ')} completes (exit status ${exit})`)
    if (!logs) continue
    const { commands, writes } = await readExecLog(log)
    expect(writes, `commands of ${playbook} ${args.join(' ')} that may write, of ${commands}`).toEqual([])
    if (playbook !== 'down') assert(commands >= hosts.length, `${playbook} sent commands to every host`)
  }
  for (const host of hosts) expect(await lab.on(host, `(${nodeDiffers}\n) || :`), `differences on ${host}`).toBe('')
  expect(await lab.on('cp', objects), 'objects of the cluster').toEqual(before)
}

/** A plan for a lab with faults is applied, or refused if it is outdated; drift reports the same changes. */
export async function plansAndDrift(lab: TestLab): Promise<void> {
  expect(await drift(lab), 'drift of a complete lab').toEqual({ exit: 0, differs: [] })
  const plan = join(lab.folder, 'plan.json')
  await lab.on('worker1', 'echo "# by hand" >>/etc/containerd/config.toml')
  await lab.on('cp', `${kubectl} -n probe delete service probe`)
  const planned = await lab.up('--check', '--out', plan)
  expect(planned.exit, 'exit status of the check').toBe(2)
  expect(await drift(lab), 'drift and the plan').toEqual({ exit: 2, differs: changedIds(planned) })

  await lab.on('nfs', 'chmod 0777 /mnt/nfs-share')
  const refused = await lab.applyPlan(plan)
  expect([refused.exit, refused.end?.failure?.code, changedIds(refused)], 'result after another change').toEqual([
    70,
    'plan-outdated',
    [],
  ])
  assert(refused.end?.failure?.cause?.includes('/mnt/nfs-share') ?? false, 'the error names the other change')
  expect(changedIds(await lab.up('--check')).length, 'nothing of the plan was applied').toEqual(
    changedIds(planned).length + 1,
  )

  await lab.on('nfs', 'chmod 0770 /mnt/nfs-share')
  const done = await lab.applyPlan(plan)
  expect([done.exit, changedIds(done)], 'result of the plan').toEqual([0, changedIds(planned)])
  expect(await drift(lab), 'drift after that').toEqual({ exit: 0, differs: [] })
  say(`planned and applied: ${changedIds(done).join(', ')}`)
}

async function drift(lab: TestLab): Promise<{ readonly exit: number | null; readonly differs: readonly string[] }> {
  const found: PlaybookResult = await lab.run('drift')
  return { exit: found.exit, differs: changedIds(found) }
}
