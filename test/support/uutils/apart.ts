import { spawn } from 'node:child_process'
import { mkdtemp, rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { tmpfsOverlayScript } from '../../../engine/resources/testing/overlay.ts'
import { project } from '../run-playbook.ts'

/**
 * Runs an end-to-end test on this machine with other basic commands, which come first in every PATH. Everything
 * that is written to disks stays in memory and disappears with the program; its network has only loopback.
 */
export async function runApart(commands: string, test: string): Promise<number> {
  const scratch = await mkdtemp(join(tmpdir(), 'uutils-'))
  try {
    const apart = ['--mount', '--uts', '--net', '--propagation', 'private', 'sh', '-c', setup, 'sh', scratch, commands]
    const child = spawn('unshare', [...apart, process.execPath, 'test/run.ts', test, scratch], {
      cwd: project,
      stdio: 'inherit',
    })
    return await new Promise((resolve, reject) => child.once('error', reject).once('exit', code => resolve(code ?? 1)))
  } finally {
    await rmdir(scratch)
  }
}

const setup = `set -eu; scratch=$1; commands=$2; shift 2
${tmpfsOverlayScript}
for name in $("$commands" --list); do ln -sf "$commands" "/usr/local/bin/$name"; done
# Roles look no further at a host without systemd or with control groups of version 1.
mount -t cgroup2 none /sys/fs/cgroup
echo systemd >"$scratch/comm"; mount --bind "$scratch/comm" /proc/1/comm
ip link set lo up
# Without a name server, an unknown name is one that /etc/hosts does not have.
echo 'hosts: files' >/etc/nsswitch.conf
exec "$@"`
