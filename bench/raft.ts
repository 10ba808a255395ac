/**
 * Compares the writes per second of the Raft store and of etcd: three replicas each, 64 clients, data synced to one
 * file system. Needs Go and the mirror's etcd; two minutes.
 * npm run bench:raft [-- -clients N -duration 10s -rounds 3]
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cacheFolder } from '../engine/state/folders.ts'
import { buildStep } from '../mirror/build-step.ts'
import { etcdPrograms } from '../mirror/go-modules.ts'

const folder = mkdtempSync(join(tmpdir(), 'andamio-bench-raft-'))
const build = (module: string, program: string, from: string): string => {
  const path = join(folder, program)
  const cwd = fileURLToPath(new URL(module, import.meta.url))
  execFileSync('go', ['build', '-o', path, from], { cwd, stdio: 'inherit' })
  return path
}

try {
  const options = { cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal }
  const etcd = join(await buildStep(etcdPrograms, options), 'etcd')
  const srvraft = build('../images/raft', 'srvraft', './srvraft')
  const bench = build('raft', 'bench', '.')
  const programs = ['-etcd', etcd, '-srvraft', srvraft, '-folder', folder]
  execFileSync(bench, [...programs, ...process.argv.slice(2)], { stdio: 'inherit' })
} finally {
  rmSync(folder, { recursive: true, force: true })
}
