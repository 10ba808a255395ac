import { expect, it } from 'vitest'
import { pristineAnswer } from './pristine.ts'

it('answers for a host whose name is in the id', () => {
  expect(pristineAnswer('worker9', 'kubeadm-join', 'worker9')).toEqual(
    pristineAnswer('worker1', 'kubeadm-join', 'worker1'),
  )
})

it('answers that files do not exist at paths that the inventory may choose', () => {
  for (const path of ['/srv/share', '/data', '/mnt/nfs-share/part', '/home/debianer'])
    expect(pristineAnswer('nfs', 'directory', path)).toEqual({ is: 'absent' })
  const lacks = [{ kind: 'directory', id: '/srv/site' }]
  expect(pristineAnswer('nfs', 'file', '/srv/site/page')).toEqual({ is: 'absent', lacks })
  expect(pristineAnswer('nfs', 'file', '/srv/page')).toEqual({ is: 'absent' })
  expect(pristineAnswer('nfs', 'nfs-export', '/srv/share')).toEqual({
    is: 'present',
    state: { exported: {}, file: null },
  })
})

it('does not answer if nothing was recorded', () => {
  expect(pristineAnswer('cp', 'file', '/etc/nobody-asked')).toBeUndefined()
  expect(pristineAnswer('cp', 'directory', '/home/debian/share')).toBeUndefined()
  expect(pristineAnswer('cp', 'command', '/srv/share')).toBeUndefined()
})

it('answers for the image that has the packages of a lab', () => {
  const packages = ['apt-packages', 'nfs-common'] as const
  expect(pristineAnswer('worker1', ...packages)).toEqual({ is: 'absent' })
  expect(pristineAnswer('worker1', ...packages, 'lab')).toMatchObject({ is: 'present' })
  expect(pristineAnswer('worker1', 'systemd-unit', 'kubelet.service', 'lab')).toMatchObject({
    state: { enabled: 'disabled' },
  })
})
