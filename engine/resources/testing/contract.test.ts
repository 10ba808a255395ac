import { expect, test } from 'vitest'
import type { HostProbe } from '../../resource/probe.ts'
import type { Resource } from '../../resource/resource.ts'
import { file, fileAbsent } from '../file.ts'
import type { PathState } from '../path-state.ts'
import { assertResourceContract } from './contract.ts'
import { usePrivateRoot } from './private-root.ts'

const root = usePrivateRoot()
const lawful = file({ path: '/srv/it', content: 'x' })
const probe = lawful.probe as HostProbe<PathState>
const writing = (what: string): HostProbe<PathState> => ({ ...probe, script: keys => `${what}\n${probe.script(keys)}` })
const wished = [{ attribute: 'content', before: null, after: 'x' }]

// Each breaks one law, and is otherwise a normal file.
const lawless: readonly [string, Resource<PathState>, Resource<PathState>?][] = [
  ['probing or check mode wrote', { ...lawful, probe: writing(': >/srv/touched') }],
  ['probing changed what was there', { ...lawful, probe: writing('[ ! -e /srv/it ] || echo >>/srv/probes') }],
  ['still differs after it was applied', { ...lawful, diff: () => wished }],
  ['still differs after it was applied', { ...lawful, apply: async () => {} }],
  [
    'applying twice is not the same as once',
    {
      ...lawful,
      diff: current => (current.is === 'absent' ? wished : []),
      apply: async on => void (await on.run('echo >>/srv/it', { what: 'append' })),
    },
  ],
  ['nothing to change', { ...lawful, diff: () => [] }],
  ['reports nothing to remove', lawful, { ...fileAbsent('/srv/it'), diff: () => [] }],
  [
    'does not undo',
    lawful,
    {
      ...fileAbsent('/srv/it'),
      diff: current => (current.is === 'present' && current.state.mode === '0644' ? wished : []),
      apply: async on => void (await on.run('chmod 0600 /srv/it', { what: 'keep it' })),
    },
  ],
]

test.each(lawless)('detects a violation: %s', async (complaint, wish, undo) => {
  await root().sh('rm -rf /srv/*')
  await expect(assertResourceContract(root(), { wish, ...(undo && { undo }) })).rejects.toThrow(complaint)
})

test('accepts a resource that obeys the laws', async () => {
  await root().sh('rm -rf /srv/*')
  await assertResourceContract(root(), { wish: lawful, undo: fileAbsent('/srv/it') })
})
