import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test } from 'vitest'
import { quote } from '../../engine/shell/quote.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from './config.ts'
import { snapshotScript } from './init-scripts.ts'

suiteNeeds('root')

const root = useEmptyFolder()
beforeEach(() => {
  mkdirSync(nodePaths(root).etcdMember, { recursive: true })
  writeFileSync(join(nodePaths(root).etcdMember, 'wal'), 'the log')
  copyFileSync('/bin/sleep', join(root, 'etcd'))
  execFileSync('chmod', ['755', join(root, 'etcd')])
})

/** Runs in a PID namespace of its own, where the only process called etcd is the test's. */
const inNamespace = (shell: string, then: string): string[] => {
  const copying = `set -eu\n${snapshotScript(nodePaths(root), join(root, 'backups'))}`
  const script = `
${quote(join(root, 'etcd'))} 600 & etcd=$!
until_etcd() { n=0; until grep -q "^State:.[$1]" /proc/$etcd/status; do
  n=$((n + 1)); [ $n -lt 400 ] || { echo "etcd never reached state $1"; exit 1; }; sleep 0.05
done; }
until_etcd S
setsid ${shell} -c ${quote(copying)} & copy=$!
${then}`
  const world = ['--pid', '--fork', '--kill-child', '--mount-proc', 'timeout', '60', 'sh', '-c', script]
  return execFileSync('unshare', world, { encoding: 'utf8' }).trim().split('\n')
}

describe.each(['dash', 'bash'])("a copy of etcd's data, made by %s", shell => {
  test('contains the data, and etcd continues', () => {
    const [copy = ''] = inNamespace(shell, 'wait $copy; until_etcd S')
    expect(execFileSync('tar', ['-xzOf', copy, 'member/wal'], { encoding: 'utf8' })).toBe('the log')
  })

  test.each(['TERM', 'HUP', 'KILL'])('interrupted by %s lets etcd continue', signal => {
    truncateSync(join(nodePaths(root).etcdMember, 'wal'), 2 ** 40) // too large to copy before the signal
    // A signal at the moment when the shell starts tar would reach only the shell, which waits for tar.
    const packing = 'until grep -qsx gzip /proc/[0-9]*/comm; do sleep 0.05; done'
    const ending = `/bin/kill -${signal} -- -$copy; wait $copy || echo $?; until_etcd S; echo runs`
    expect(inNamespace(shell, `until_etcd T; ${packing}; ${ending}`)).toEqual([
      signal === 'KILL' ? '137' : '143',
      'runs',
    ])
  })
})
