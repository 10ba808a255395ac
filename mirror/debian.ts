import { readFile } from 'node:fs/promises'
import { AndamioError } from '../engine/errors.ts'
import { isRoot } from '../engine/process/identity.ts'
import { runProgram } from '../engine/process/run.ts'
import { readDebianKeys } from './debian-keys.ts'

export const defaultDebianArchives = 'http://deb.debian.org/debian'

/**
 * Debian archive to use: the one that this machine's apt uses, because it is near and reachable; Debian's own on a
 * derivative, which has another archive.
 */
export async function debianSite(run: (program: string, args: readonly string[]) => Promise<string>): Promise<string> {
  const sites = (await run('apt-get', ['indextargets', '--format', '$(ORIGIN) $(SITE)', 'Created-By: Packages'])).split(
    '\n',
  )
  const own = sites.find(line => line.startsWith('Debian ') && !line.includes('security'))
  return own?.split(' ')[1] ?? defaultDebianArchives
}

/** Throws `mirror-needs-debian` if this is not a system with apt and dpkg. */
async function requireDebian(): Promise<void> {
  const osRelease = await readFile('/etc/os-release', 'utf8').catch(() => '')
  if (/^ID(_LIKE)?=.*\b(debian|ubuntu)\b/m.test(osRelease)) return
  throw new AndamioError({
    code: 'mirror-needs-debian',
    message: 'The mirror is built with the tools of Debian or Ubuntu, and this system is neither',
    place: '/etc/os-release',
    cause: `It says ${/^PRETTY_NAME="?([^"\n]*)/m.exec(osRelease)?.[1] ?? 'nothing'}.`,
    next: 'Use another machine, or an inventory without local hosts and with source: upstream.',
  })
}

/** Throws `mirror-needs-x86-64-linux`. */
export function requirePlatform(): void {
  if (process.platform === 'linux' && process.arch === 'x64') return
  throw new AndamioError({
    code: 'mirror-needs-x86-64-linux',
    message: `The mirror is built on x86-64 Linux, and this is ${process.arch} ${process.platform}`,
    next: 'Use an inventory without local hosts (ec2, vagrant, multipass, static) with --source upstream.',
  })
}

/** Checks the requirements of this machine before the build starts. Throws one error with advice. */
export async function checkMachine(): Promise<void> {
  requirePlatform()
  await requireDebian()
  await readDebianKeys()
  if (isRoot()) return
  const { code, stderr, startError } = await runProgram('rootlesskit', ['true'])
  if (code === 0) return
  const why = startError ? 'it is not installed' : stderr.trim()
  requireRoot(
    `it bootstraps a Debian system, and RootlessKit cannot be used instead: ${why}`,
    'Run this, then the same command again:\nsudo apt-get install rootlesskit uidmap',
  )
}

/**
 * Prefix of a command that runs as root, or as root of a user namespace. The command's mounts disappear when it exits
 * or is killed.
 */
export const asRoot = (): readonly string[] => (isRoot() ? ['unshare', '--mount'] : ['rootlesskit', '--pidns'])

/** Throws `mirror-needs-root`. */
export function requireRoot(why: string, next: string): void {
  if (!isRoot()) throw new AndamioError({ code: 'mirror-needs-root', message: `The mirror needs root: ${why}`, next })
}
