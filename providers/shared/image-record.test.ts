import { expect, it, test } from 'vitest'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { ImageRecord, withName, withoutName } from './image-record.ts'

const folder = useEmptyFolder()

const image = 'ami-1'

test("a host's answer predicts those of other hosts with its image, but not with other images", () => {
  const record = new ImageRecord(folder)
  expect(record.some).toBe(false)
  record.learn(image, 'cp', [
    ['kernel-modules', 'kubernetes', present({ loaded: ['overlay'] })],
    ['hostname', 'hostname', present({ live: 'cp' })],
    ['file', '/etc/x', absent],
  ])
  const later = new ImageRecord(folder)
  expect(later.some).toBe(true)
  expect(later.answer(image, 'nfs', 'kernel-modules', 'kubernetes')).toEqual(present({ loaded: ['overlay'] }))
  expect(later.answer(image, 'nfs', 'hostname', 'hostname')).toEqual(present({ live: 'nfs' }))
  expect(later.answer(image, 'nfs', 'file', '/etc/x')).toEqual(absent)
  expect(later.answer(image, 'nfs', 'file', '/etc/y')).toBeUndefined()
  expect(later.answer('ami-2', 'nfs', 'file', '/etc/x')).toBeUndefined()
})

test('only the first answer of a run is recorded, and no unknown or machine-specific ones', () => {
  const record = new ImageRecord(folder)
  record.learn(image, 'cp', [
    ['swap', 'off', present(true)],
    ['sysctl', 'x', unknown('it was silent')],
    ['assertion', 'disk', present('big')],
  ])
  record.learn(image, 'cp', [['swap', 'off', present(false)]])
  expect(record.answer(image, 'cp', 'swap', 'off')).toEqual(present(true))
  expect(record.answer(image, 'cp', 'sysctl', 'x')).toBeUndefined()
  expect(record.answer(image, 'cp', 'assertion', 'disk')).toBeUndefined()
})

test('differing answers are unknown, except for content that differs on every host', () => {
  const hosts = { content: { sha256: 'sha256:1', mode: '0644' }, mode: { sha256: 'sha256:1', mode: '0644' } }
  const record = new ImageRecord(folder)
  record.learn(image, 'cp', [
    ['file', 'content', present(hosts.content)],
    ['file', 'mode', present(hosts.mode)],
  ])
  record.learn(image, 'nfs', [
    ['file', 'content', present({ ...hosts.content, sha256: 'sha256:2' })],
    ['file', 'mode', present({ ...hosts.mode, mode: '0600' })],
  ])
  const any = present({ sha256: 'sha256:another on every host', mode: '0644' })
  expect(record.answer(image, 'cp', 'file', 'content')).toEqual(any)
  expect(record.answer(image, 'cp', 'file', 'mode')).toBeUndefined()
  // A third answer does not change that.
  record.learn(image, 'worker1', [
    ['file', 'content', present({ ...hosts.content, sha256: 'sha256:3' })],
    ['file', 'mode', present(hosts.mode)],
  ])
  expect(record.answer(image, 'cp', 'file', 'content')).toEqual(any)
  expect(record.answer(image, 'cp', 'file', 'mode')).toBeUndefined()
})

it('replaces the host name in an answer by another one', () => {
  const answer = {
    is: 'present',
    state: { live: 'cp', sha256: 'b0a6b2b1f1a25f3d9a4d3d8f4ee1ac5a6f9f5a8e9c6c2b7f0d1e2f3a4b5c6d7e', others: ['cpx'] },
  }
  expect(withName(withoutName(answer, 'cp'), 'worker1')).toEqual({
    ...answer,
    state: { ...answer.state, live: 'worker1' },
  })
})

it('knows the hash of a host name on a line of its own', () => {
  const hash = (name: string) => withName('{sha256 of host}', name)
  expect(withoutName(hash('cp'), 'cp')).toBe('{sha256 of host}')
  expect(hash('cp')).not.toBe(hash('nfs'))
})
