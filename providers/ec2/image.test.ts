import { expect, test } from 'vitest'
import { predictInstanceProbe } from './image.ts'

test('for a host that does not exist yet, only answers that are certain for its image are given', () => {
  const predicted = (kind: string, id: string) => predictInstanceProbe('cp', kind, id)
  expect(predicted('apt-packages', 'nfs-common')).toEqual({ is: 'absent' })
  expect(predicted('apt-packages', 'open-iscsi')).toBeUndefined()
  expect(predicted('own-host-key', 'cp')).toEqual({ is: 'absent' })
  expect(predicted('systemd-unit', 'andamio-ends.timer')).toEqual({ is: 'absent' })
  expect(predicted('hostname', 'hostname')).toMatchObject({ is: 'present', state: { live: 'cp' } })
  expect(predicted('assertion', 'systemd runs the host')?.is).toBe('present')
  // Here the two differ: a kernel with everything built in is not Ubuntu's kernel.
  expect(predicted('kernel-modules', 'kubernetes')).toBeUndefined()
  expect(predicted('file', '/etc/hosts')).toBeUndefined()
  expect(predictInstanceProbe('cp', 'apt-packages', 'nfs-common', true)).toBeUndefined()
  expect(predicted('file', '/opt/missing')).toEqual({ is: 'absent' })
})
