import { runForText } from '../../engine/process/testing/children.ts'

/**
 * Runs a script in a network namespace with only loopback, so that its changes of links and rules disappear at its end.
 */
export async function runApart(script: string): Promise<string> {
  const fresh = 'mount -t tmpfs none /run/netns\nmount -t sysfs none /sys\nip link set lo up\n'
  const options = { stdin: `{\nmkdir -p /run/netns\n${fresh}${script}\n}\n`, timeoutSeconds: 60 }
  const { exit, stdout, stderr } = await runForText('unshare', ['--net', '--mount', 'sh', '-eu', '-s'], options)
  if (exit !== 0) throw new Error(`status ${exit}: ${stderr}`)
  return stdout
}
