import { expect, test } from 'vitest'
import { absent, present } from '../../engine/resource/resource.ts'
import type { Node } from '../api/objects.ts'
import {
  controlPlaneTaint,
  type LabelsAndTaints,
  nodeLabelsAndTaints,
  parseLabelsAndTaints,
  patchOf,
  stateOf,
} from './labels.ts'

const theirs = { key: 'theirs', effect: 'NoExecute' }
const plain = { metadata: { name: 'n', resourceVersion: '7', labels: { theirs: 'a' } }, spec: { taints: [theirs] } }
const node = plain as unknown as Node
const ours = parseLabelsAndTaints({ disk: 'ssd', rack: 1 }, ['gpu=yes:NoSchedule'])
const join = { kind: 'kubeadm-join', id: 'n' }

/** RFC 7386. */
function merge(target: unknown, patch: unknown): unknown {
  if (typeof patch !== 'object' || Array.isArray(patch)) return patch
  const merged: Record<string, unknown> = { ...(target as object) }
  for (const [key, value] of Object.entries(patch ?? {}))
    if (value === null) delete merged[key]
    else merged[key] = merge(merged[key], value)
  return merged
}

const apply = (to: Node, marks: LabelsAndTaints) => merge(to, patchOf(to, marks)) as Node
const changes = (of: Node | undefined, marks: LabelsAndTaints, joins = false) =>
  nodeLabelsAndTaints('n', marks, join)
    .diff(of ? present(stateOf(of)) : absent, { change: () => joins })
    .map(({ attribute, before, after }) => `${attribute}: ${before} -> ${after}`)

test("sets the inventory's labels and taints, removes them again, and keeps those of others", () => {
  const added = ['label disk: null -> ssd', 'label rack: null -> 1', 'taint gpu:NoSchedule: null -> yes']
  const marked = apply(node, ours)
  expect([changes(node, ours), changes(marked, ours)]).toEqual([added, []])
  expect(marked.spec.taints).toEqual([theirs, { key: 'gpu', value: 'yes', effect: 'NoSchedule' }])
  expect(changes(marked, {})).toHaveLength(3)
  expect(stateOf(apply(marked, {}))).toEqual(stateOf(node))
  expect(changes(marked, ours, true), 'a node that joins again is a new one').toEqual(added)
})

test('a patch holds only for the version of the node that was read', () => {
  expect(patchOf(node, ours)).toMatchObject({ metadata: { resourceVersion: '7' } })
})

test("removes kubeadm's taint, and predicts that before the node exists", () => {
  const takesPods = { [controlPlaneTaint]: null }
  const taints = [{ key: 'node-role.kubernetes.io/control-plane', effect: 'NoSchedule' }]
  const tainted = { ...plain, spec: { taints } } as unknown as Node
  expect(changes(undefined, takesPods)).toEqual([`${controlPlaneTaint}:  -> null`])
  expect(changes(tainted, takesPods)).toEqual(changes(undefined, takesPods))
  expect(apply(tainted, takesPods).spec.taints).toEqual([])
})

test.each([
  [{ 'a b': 'c' }, []],
  [{ a: 'x'.repeat(64) }, []],
  [{ a: { b: 'c' } }, []],
  [{}, ['gpu=yes']],
  [{}, ['gpu=yes:Never']],
])('refuses the labels %j with the taints %j', (labels, taints) => {
  expect(() => parseLabelsAndTaints(labels, taints)).toThrow(/^not a valid (label|taint): /)
})
