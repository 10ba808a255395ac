import { expect } from 'vitest'
import { imageContext } from '../../../kube/images/context.ts'
import { imageReference } from '../../../kube/images/image.ts'
import { step } from '../step.ts'
import { address, on } from './stage.ts'

/** Tests the result of the roles from the view of its users. */
export function looks(): void {
  step('the node mounts the export, and files that root writes there belong to the pods’ user', async () => {
    expect(
      await on('worker1', `showmount --no-headers -e ${address}`).then(output => output.split(' ')[0]),
      'showmount',
    ).toBe('/mnt/nfs-share')
    expect(await on('nfs', 'rpcinfo -p | grep -c "tcp *20048 *mountd"'), 'versions of mountd on port 20048').toBe('3')
    const mount = `mount -t nfs4 -o nfsvers=4.1 ${address}:/mnt/nfs-share /mnt; echo proof >/mnt/file; sync; umount /mnt`
    await on('worker1', mount)
    expect(await on('nfs', 'stat -c "%u:%g" /mnt/nfs-share/file; cat /mnt/nfs-share/file'), 'the file').toBe(
      '10001:10001\nproof',
    )
  })

  step('containerd on the node pulls our image from our registry without a password', async () => {
    const reference = imageReference(imageContext('probe', 'linux/amd64'))
    await on('worker1', `ctr -n k8s.io images pull --hosts-dir /etc/containerd/certs.d ${reference} >&2`)
    expect(await on('worker1', `ctr -n k8s.io images ls -q name==${reference}`), 'the image').toEqual(reference)
    expect(await on('worker1', 'grep -rl push: /etc/containerd || :'), 'files with the password’s user').toBe('')
  })

  step('the node has the programs of the versions file, on hold, with the declared configuration', async () => {
    expect(
      await on(
        'worker1',
        'containerd config dump | grep -E "SystemdCgroup|^ *sandbox =|^version|config_path = ./etc/containerd" | sort | tr -s " "',
      ),
      'effective configuration of containerd',
    ).toEqual(
      [
        ' SystemdCgroup = true',
        " config_path = '/etc/containerd/certs.d'",
        " sandbox = 'registry.k8s.io/pause:3.10.2'",
        'version = 4',
      ]
        .sort()
        .join('\n'),
    )
    expect(await on('worker1', 'apt-mark showhold'), 'held packages').toEqual(
      ['containerd.io', 'kubeadm', 'kubectl', 'kubelet', 'kubernetes-cni'].join('\n'),
    )
    expect(await on('worker1', 'systemctl is-enabled kubelet'), 'the kubelet').toBe('enabled')
  })
}
