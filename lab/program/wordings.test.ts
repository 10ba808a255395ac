import { expect, it } from 'vitest'
import { describeAction } from '../../engine/report/actions.ts'
import type { Json, Outcome } from '../../engine/report/events.ts'
import { wordings } from './wordings.ts'

type Attributes = Readonly<Record<string, readonly [Json, Json]>>

function word(kind: string, attributes: Attributes, outcome: Outcome = 'changed'): string | undefined {
  const changes = Object.entries(attributes).map(([attribute, [before, after]]) => ({ attribute, before, after }))
  const action = describeAction({ kind, id: '$&x', outcome, changes }, '->', wordings)
  return action && [action.text.replace('$&x', () => 'ID'), ...action.details].join('; ')
}

const hash = `sha256:${'a'.repeat(64)}`

it.each<[string, Attributes, string]>([
  ['file', { content: [null, hash], mode: [null, '0644'] }, 'created file ID; mode 0644'],
  ['file', { content: ['x\n', hash] }, 'updated file ID; content changed'],
  ['file', { type: ['link', 'file'], content: [null, hash] }, 'updated file ID; type link -> file; +content'],
  ['directory', { state: ['present', 'absent'] }, 'removed directory ID'],
  ['apt-packages', { kubeadm: [null, '1.36.8'], jq: [null, 'installed'] }, 'installed kubeadm 1.36.8, jq'],
  ['apt-packages', { jq: ['1.6', null] }, 'removed jq'],
  ['apt-packages', { jq: ['1.6', '1.7'] }, 'updated packages; jq 1.6 -> 1.7'],
  [
    'systemd-unit',
    { file: [null, hash], enabled: [false, true], running: [false, true] },
    'created, enabled and started ID',
  ],
  [
    'systemd-unit',
    { 'has read': ['an older /a', 'the current one'] },
    'restarted or reloaded ID, which had read an older /a',
  ],
  ['command', { done: [false, true] }, 'ran command ID'],
  ['command', { done: ['unfinished', true] }, 'ran command ID, which an earlier run left unfinished'],
  ['command', { done: ['running', true] }, 'ran command ID, which an earlier run left running'],
  ['folder-pruned', {}, 'pruned ID'],
  ['local-host', { running: [true, false] }, 'stopped the host'],
  ['local-host', { running: [true, null] }, 'powered off the host'],
  ['host-disk', { bytes: [2 ** 34, null] }, 'removed the disk; size 16 GiB'],
  ['host-disk', { bytes: [2 ** 34, 2 ** 35] }, 'grew the disk; size 16 GiB -> 32 GiB'],
  ['manifest', { object: [null, 'web.yaml'] }, 'created ID'],
  ['manifest', { 'spec.paused': [null, true] }, 'updated ID; +spec.paused true'],
  ['manifest', { 'spec.paused': [true, null] }, 'updated ID; -spec.paused true'],
])('%s %j', (kind, attributes, expected) => {
  expect(word(kind, attributes)).toBe(expected)
})

it('a plan does not use the past tense', () => {
  expect(word('docker-host', { state: ['exited', 'running'] }, 'would-change')).toBe('start the host')
})

it.each(['my-kind', 'constructor'])('guesses no action for the kind %s', kind => {
  expect(word(kind, { state: [null, 'running'] })).toBeUndefined()
})
