import { expect, it, test } from 'vitest'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { fillHostPlaceholder, ImageRecord, insertHostPlaceholder } from './image-record.ts'

const folder = useEmptyFolder()

const image = 'ami-1'

test("a host's answer predicts those of other hosts with its image, but not with other images", () => {
  const record = new ImageRecord(folder)
  expect(record.hasEntries).toBe(false)
  record.save(image, 'cp', [
    ['kernel-modules', 'kubernetes', present({ loaded: ['overlay'] })],
    ['hostname', 'hostname', present({ live: 'cp' })],
    ['file', '/etc/x', absent],
  ])
  const later = new ImageRecord(folder)
  expect(later.hasEntries).toBe(true)
  expect(later.lookUp(image, 'nfs', 'kernel-modules', 'kubernetes')).toEqual(present({ loaded: ['overlay'] }))
  expect(later.lookUp(image, 'nfs', 'hostname', 'hostname')).toEqual(present({ live: 'nfs' }))
  expect(later.lookUp(image, 'nfs', 'file', '/etc/x')).toEqual(absent)
  expect(later.lookUp(image, 'nfs', 'file', '/etc/y')).toBeUndefined()
  expect(later.lookUp('ami-2', 'nfs', 'file', '/etc/x')).toBeUndefined()
})

test('only the first answer of a run is recorded, and no unknown or machine-specific ones', () => {
  const record = new ImageRecord(folder)
  record.save(image, 'cp', [
    ['swap', 'off', present(true)],
    ['sysctl', 'x', unknown('it was silent')],
    ['assertion', 'disk', present('big')],
  ])
  record.save(image, 'cp', [['swap', 'off', present(false)]])
  expect(record.lookUp(image, 'cp', 'swap', 'off')).toEqual(present(true))
  expect(record.lookUp(image, 'cp', 'sysctl', 'x')).toBeUndefined()
  expect(record.lookUp(image, 'cp', 'assertion', 'disk')).toBeUndefined()
})

test('differing answers are unknown, except for content that differs on every host', () => {
  const hosts = { content: { sha256: 'sha256:1', mode: '0644' }, mode: { sha256: 'sha256:1', mode: '0644' } }
  const record = new ImageRecord(folder)
  record.save(image, 'cp', [
    ['file', 'content', present(hosts.content)],
    ['file', 'mode', present(hosts.mode)],
  ])
  record.save(image, 'nfs', [
    ['file', 'content', present({ ...hosts.content, sha256: 'sha256:2' })],
    ['file', 'mode', present({ ...hosts.mode, mode: '0600' })],
  ])
  const any = present({ sha256: 'sha256:another on every host', mode: '0644' })
  expect(record.lookUp(image, 'cp', 'file', 'content')).toEqual(any)
  expect(record.lookUp(image, 'cp', 'file', 'mode')).toBeUndefined()
  // A third answer does not change that.
  record.save(image, 'worker1', [
    ['file', 'content', present({ ...hosts.content, sha256: 'sha256:3' })],
    ['file', 'mode', present(hosts.mode)],
  ])
  expect(record.lookUp(image, 'cp', 'file', 'content')).toEqual(any)
  expect(record.lookUp(image, 'cp', 'file', 'mode')).toBeUndefined()
})

it('replaces the host name in an answer by another one', () => {
  const answer = {
    is: 'present',
    state: { live: 'cp', sha256: 'b0a6b2b1f1a25f3d9a4d3d8f4ee1ac5a6f9f5a8e9c6c2b7f0d1e2f3a4b5c6d7e', others: ['cpx'] },
  }
  expect(fillHostPlaceholder(insertHostPlaceholder(answer, 'cp'), 'worker1')).toEqual({
    ...answer,
    state: { ...answer.state, live: 'worker1' },
  })
})

it('knows the hash of a host name on a line of its own', () => {
  const hash = (name: string) => fillHostPlaceholder('{sha256 of host}', name)
  expect(insertHostPlaceholder(hash('cp'), 'cp')).toBe('{sha256 of host}')
  expect(hash('cp')).not.toBe(hash('nfs'))
})
