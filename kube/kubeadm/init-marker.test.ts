import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from './config.ts'
import { initStateScript, parseInitState } from './init.ts'
import { initScript } from './init-scripts.ts'

suiteNeeds('linux')

const root = useEmptyFolder()
const settings = {
  lab: 'lab',
  host: 'cp',
  address: '10.0.0.10',
  podSubnet: '10.244.0.0/16',
  kubernetesVersion: '1.36.3',
}

describe.each(['dash', 'bash'])('the script that runs init, in %s', shell => {
  /** Runs the script with a fake kubeadm that logs its arguments and exits with `status`. */
  function runInit(status: number): string {
    const bin = join(root, 'bin')
    writeProgram(bin, 'kubeadm', `printf '%s\\n' "$*" >>${root}/calls\nexit ${status}`)
    const script = `set -eu\n${initScript(nodePaths(root), settings)}`
    const env = { PATH: `${bin}:${process.env.PATH}` }
    try {
      execFileSync(shell, ['-c', script], { env, stdio: 'pipe' })
      return 'done'
    } catch {
      return 'failed'
    }
  }
  const calls = () =>
    execFileSync('cat', [join(root, 'calls')], { encoding: 'utf8' })
      .trim()
      .split('\n')
  const marked = () => parseInitState(execFileSync('sh', ['-c', initStateScript(nodePaths(root))]).toString()).begun

  test('runs all checks on an empty host, and removes the marker after success', () => {
    write(`${nodePaths(root).manifests}/.kubelet-keep`) // the kubelet's package contains it
    expect(runInit(0)).toBe('done')
    expect(calls()[0]).toMatch(/--ignore-preflight-errors=none$/)
    expect(marked()).toBe(false)
  })

  test('in a container, neither needs the configuration of the kernel nor evicts pods for the disk', () => {
    const { container, initConfig } = nodePaths(root)
    write(container)
    expect(runInit(1)).toBe('failed')
    expect(calls()[0]).toMatch(/--ignore-preflight-errors=none,SystemVerification$/)
    expect(execFileSync('cat', [initConfig], { encoding: 'utf8' })).toContain('nodefs.available: 0%')
    expect(marked()).toBe(true)
  })

  test('completes an interrupted init without the checks that its leftovers fail', () => {
    write(`${nodePaths(root).manifests}/.kubelet-keep`)
    expect(runInit(1)).toBe('failed')
    expect(marked()).toBe(true)
    expect(runInit(0)).toBe('done')
    expect(calls()[1]).toContain('DirAvailable--var-lib-etcd')
    expect(marked()).toBe(false)
  })

  test('sets no marker on a control plane that another tool created, so it is never reset', () => {
    write(`${nodePaths(root).etcdMember}/wal`)
    expect(runInit(1)).toBe('failed')
    expect(marked()).toBe(false)
  })
})
