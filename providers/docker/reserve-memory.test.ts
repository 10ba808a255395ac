import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import type { Files } from '../../engine/testing/files.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'

const script = fileURLToPath(new URL('./host/reserve-memory', import.meta.url))
const limit = 'sys/fs/cgroup/memory.max'
const oldHost = { 'proc/meminfo': 'MemTotal:        8388608 kB\nMemFree: 1 kB\n', [limit]: `${2 * 2 ** 30}\n` }
const newHost = { ...oldHost, 'var/lib/lab-host/reserves-memory': '' }
const runOn = (files: Files): string => execFileSync('sh', [script, writeFolder(files)], { encoding: 'utf8' })

test('a host of 2 GiB on a machine of 8 GiB reserves 6', () => {
  expect(runOn(newHost)).toBe(
    'KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml --system-reserved=memory=6291456Ki\n',
  )
})

test.each<[string, Files]>([
  ['on the volume of an earlier release', oldHost],
  ['without a limit', { ...newHost, [limit]: 'max\n' }],
  ['with a limit above the memory', { ...newHost, [limit]: `${9 * 2 ** 30}\n` }],
  ['if the user does', { ...newHost, 'var/lib/kubelet/config.yaml': 'systemReserved:\n  memory: 1Gi\n' }],
])('reserves nothing %s', (_, files) => {
  expect(runOn(files)).toBe('')
})
