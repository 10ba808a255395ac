import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, symlinkSync } from 'node:fs'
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

/** A host whose systemctl only records its arguments. */
function createHost() {
  const root = writeFolder({ calls: '' })
  writeProgram(join(root, 'bin'), 'systemctl', 'echo "$*" >>"$ROOT/calls"')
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
      await stopContainers(connectLocal('node', { env: { PATH: `${root}/bin:/usr/bin:/bin`, ROOT: root } }), root)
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
