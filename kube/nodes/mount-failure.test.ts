import { expect, test } from 'vitest'
import { summarizeMountError } from './mount-failure.ts'

// The format of doMount in k8s.io/mount-utils, mount_linux.go, within the kubelet's event.
const event = (output: string) => `MountVolume.SetUp failed for volume "nfs-pv" : mount failed: exit status 32
Mounting command: mount
Mounting arguments: -t nfs -o hard,nfsvers=4.1 172.31.0.10:/srv /var/lib/kubelet/pods/1/volumes/kubernetes.io~nfs/nfs-pv
Output: ${output}
`

test("a failed mount is reduced to its source and mount's last line", () => {
  expect(summarizeMountError(event('Created symlink rpc-statd.service.\nmount.nfs: Connection timed out'))).toBe(
    'cannot mount 172.31.0.10:/srv: mount.nfs: Connection timed out',
  )
  expect(summarizeMountError('MountVolume.SetUp failed for volume "a" : configmap "a" not found')).toBeUndefined()
})
