import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connectLocal } from '../../engine/connection/testing/local.ts'
import { stopChild } from '../../engine/process/testing/children.ts'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { containerdTasks } from './container-files.ts'
import { stopContainers } from './shutdown.ts'

suiteNeeds('root')

/** A host whose systemctl and umount only record their arguments, and whose crictl prints `containers`. */
function createHost(containers = '') {
  const root = writeFolder({ calls: '', containers })
  writeProgram(join(root, 'bin'), 'crictl', 'cat "$ROOT/containers"')
  writeProgram(join(root, 'bin'), 'systemctl', 'echo "$*" >>"$ROOT/calls"')
  writeProgram(join(root, 'bin'), 'umount', 'echo "umount $*" >>"$ROOT/calls"')
  return {
    root,
    /** A process of this name, with the file in which containerd's shim notes its id. */
    async startContainer(name: string): Promise<ChildProcess> {
      symlinkSync('/bin/sh', join(root, name))
      const child = spawn(join(root, name), ['-c', 'echo started; read -r _'])
      onTestFinished(() => stopChild(child))
      await once(child.stdout, 'data')
      write(join(root, containerdTasks, name, 'init.pid'), String(child.pid))
      return child
    },
    async stop(): Promise<readonly string[]> {
      const connection = connectLocal('node', { env: { PATH: `${root}/bin:/usr/bin:/bin`, ROOT: root } })
      await stopContainers(connection, () => undefined, root)
      return readFileSync(join(root, 'calls'), 'utf8').split('\n').slice(0, -1)
    },
  }
}

test('a host without containers is left alone', async () => {
  expect(await createHost().stop()).toEqual([])
})

test('the API server is killed, and etcd is left to systemd', async () => {
  const host = createHost()
  const [etcd, server] = [await host.startContainer('etcd'), await host.startContainer('kube-apiserver')]
  const exits = Promise.all([etcd, server].map(child => once(child, 'exit')))
  expect(await host.stop()).toEqual(['stop kubelet containerd', 'stop cri-containerd-*.scope'])
  for (const child of [etcd, server]) child.kill('SIGTERM')
  expect((await exits).map(([, signal]) => signal)).toEqual(['SIGTERM', 'SIGKILL'])
})

test("the pods' NFS volumes are unmounted after their containers have ended", async () => {
  const host = createHost()
  const volume = '/var/lib/kubelet/pods/1/volumes/kubernetes.io~nfs/files'
  // In the format of fstab(5), as proc_pid_mounts(5) has it.
  const mounts = [`nfs:/share ${volume} nfs4`, 'nfs:/share /mnt nfs4', 'tmpfs /var/lib/kubelet/pods/1/token tmpfs']
  write(join(host.root, 'proc/self/mounts'), mounts.map(mount => `${mount} rw 0 0\n`).join(''))
  await host.startContainer('web')
  expect((await host.stop()).slice(1)).toEqual(['stop cri-containerd-*.scope', `umount --no-canonicalize ${volume}`])
})

test('a container gets a grace period of more than 30 s, before any is stopped', async () => {
  // The fields of CRI's ListContainersResponse, with the annotation of the kubelet's kuberuntime/labels.go.
  const containers = Object.entries({ db: '120', web: '30', job: '1' }).map(([id, seconds]) => ({
    id,
    annotations: { 'io.kubernetes.pod.terminationGracePeriod': seconds },
  }))
  const host = createHost(JSON.stringify({ containers }))
  await host.startContainer('db')
  expect(await host.stop()).toEqual(['stop kubelet containerd', 'daemon-reload', 'stop cri-containerd-*.scope'])
  const units = join(host.root, 'run/systemd/system')
  expect(readdirSync(units)).toEqual(['cri-containerd-db.scope.d'])
  expect(readFileSync(join(units, 'cri-containerd-db.scope.d/termination.conf'), 'utf8')).toBe(
    '[Scope]\nTimeoutStopSec=120\n',
  )
})
