import { spawnSync } from 'node:child_process'
import { findPrograms } from './real-control-plane.ts'

const script =
  'mount -t tmpfs none /run && ip link set lo up && ip route add local 10.0.0.0/8 dev lo && ip route add default dev lo && ANDAMIO_ISOLATED=1 "$@"'

/**
 * Returns a prefix that runs a command in namespaces of its own. An API server connects to addresses in objects, which
 * must lead nowhere. No process outlives the command. Needs root.
 */
export async function prepareIsolation(): Promise<readonly string[]> {
  await findPrograms()
  return ['unshare', '--net', '--pid', '--mount-proc', '--kill-child', 'sh', '-c', script, 'sh']
}

/** For a benchmark: runs this program again in such namespaces, and returns only in there. */
export async function isolate(): Promise<void> {
  if (process.env.ANDAMIO_ISOLATED) return
  const command = [...(await prepareIsolation()), process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  process.exit(spawnSync('env', command, { stdio: 'inherit' }).status ?? 1)
}
