import { AndamioError, exitCode } from '../errors.ts'
import { describeHeldLock } from '../process/apt-lock.ts'
import { notYet, pollUntil } from '../process/poll.ts'
import type { HostShell } from '../resource/host-shell.ts'
import { withOutputPipe } from '../shell/output-pipe.ts'
import { raw, sh } from '../shell/sh.ts'

/** Unattended upgrades hold the lock for minutes on a first boot. */
const limitSeconds = 600

/** Keeps changed configuration files, asks no questions, and restarts no services by itself. */
const environment = `export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none`
const keepConfiguration = ['--force-confdef', '--force-confold']
/** Otherwise apt takes an unknown name with `.` or `+` as a regular expression, and acts on all that match. */
const exactNames: readonly string[] = ['-o', 'APT::Cmd::Pattern-Only=true']
const settings = [
  '-q',
  '-y',
  ...exactNames,
  // apt names the holder of its lock only on a terminal. So let it fail at once; `runWhenUnlocked` does the waiting.
  ...['-o', 'DPkg::Lock::Timeout=0'],
  ...keepConfiguration.flatMap(option => ['-o', `Dpkg::Options::=${option}`]),
  ...['-o', 'Dpkg::Use-Pty=0'],
]

/** Records when the lists were fetched. Their own mtime does not show that: apt copies it from the server. */
export const listsMarker = '/var/lib/andamio/apt-lists'

export interface AptResult {
  readonly code: number
  /** stdout and stderr in their original order. */
  readonly output: string
}

/** Runs `apt-get` and waits for apt's locks, reporting their holder. Returns status and output. */
export async function aptGet(on: HostShell, args: readonly string[], what: string): Promise<AptResult> {
  const command = (retries: number) => sh`apt-get ${settings} -o Acquire::Retries=${retries} ${args}`
  // Try once without retries to report the cause early: apt retries silently, for minutes.
  const result = await runWhenUnlocked(on, withEc2MirrorTimeout(command(0), args[0] === 'update'), what)
  if (result.code === 0) return result
  const [, url = '', cause] = fetchFailed.exec(result.output) ?? []
  if (result.code === timedOut || regionalFailure.test(result.output)) await switchToMainArchive(on)
  else if (cause === undefined || /^404 /.test(cause)) return result
  else on.waiting('the package servers', 1800, cause)
  if (url.endsWith('.deb') && /^(Hash Sum mismatch|File has unexpected size)/.test(cause ?? ''))
    await replaceLists(on, url)
  return runWhenUnlocked(on, command(5), what)
}

/** Ubuntu's images for EC2 use a mirror of their region, which at times stalls or answers 503 for hours. */
const regionalMirror = '//[a-z0-9-]+\\.ec2\\.((archive|ports)\\.ubuntu\\.com)'
const regionalFailure = new RegExp(`^E: Failed to fetch https?:${regionalMirror}\\S* +(?! |404 )`, 'm')
const regionalSources = sh`grep -lsE ${`^[^#]*${regionalMirror}`} /etc/apt/sources.list /etc/apt/sources.list.d/*.sources`
/** The status of timeout(1). */
const timedOut = 124

/** With a regional mirror, download first, with a timeout. That way dpkg is never interrupted. */
function withEc2MirrorTimeout(command: string, isUpdate: boolean): string {
  const download = `timeout 180 ${command.replace('apt-get', 'apt-get -o APT::Get::Download-Only=true')}`
  const limited = isUpdate ? download : `${download} && ${command}`
  return `if [ -z "$(${regionalSources})" ]; then ${command}; else ${limited}; fi`
}

/** Moves the host to Ubuntu's main archive, if it is reachable. Each sources file is backed up as `*.andamio.orig`. */
async function switchToMainArchive(on: HostShell): Promise<void> {
  on.waiting("Ubuntu's main archive", 1800, 'the mirror of this region fails')
  const script = sh`{ files=$(${raw(regionalSources)})
[ -n "$files" ] && sed -E -i.andamio.orig ${`s,${regionalMirror},//\\1,g`} $files &&
  apt-get ${settings} -o APT::Update::Error-Mode=any -o APT::Get::List-Cleanup=0 update ||
  { for file in $files; do mv "$file.andamio.orig" "$file"; done; false; }; }`
  await runWhenUnlocked(on, script, "switch to Ubuntu's main archive")
}

/** apt ignores package lists that are older than its cached ones, such as the mirror's after an upgrade rollback. */
async function replaceLists(on: HostShell, url: string): Promise<void> {
  await on.run(sh`rm -f ${listsMarker} /var/lib/apt/lists/${new URL(url).host}_*`, {
    what: 'delete outdated package lists',
  })
  await aptUpdate(on)
}

const fetchFailed = /^E: Failed to fetch (\S+) +(.+)$/m
const noConnection =
  /Temporary failure resolving|Could not (resolve|connect)|Unable to connect|Network is unreachable|407 +Proxy/

/**
 * Finishes the work of a killed dpkg, if there is any. Tries once, because a second failure would have another cause.
 */
export async function repairDpkg(on: HostShell): Promise<void> {
  const script = sh`
set -- /var/lib/dpkg/updates/[0-9]*
if [ -e "$1" ] || [ -n "$(dpkg --audit)" ]; then dpkg --configure -a ${keepConfiguration}; fi`
  throwIfAptFailed(on, await runWhenUnlocked(on, script, 'finish interrupted package work'), 'dpkg --configure -a')
}

const policyFile = '/usr/sbin/policy-rc.d'
const ownersPolicyFile = `${policyFile}.andamio.orig`
/** It forbids only what our own commands start, so one that a killed run has left does no harm. */
const policy = `#!/bin/sh
[ -z "$ANDAMIO_NO_SERVICES" ] || exit 101
[ ! -x ${ownersPolicyFile} ] || exec ${ownersPolicyFile} "$@"`

/** Runs `work` such that packages start and restart no service, by Debian's policy-rc.d. */
export async function withoutStartingServices(on: HostShell, work: (on: HostShell) => Promise<void>): Promise<void> {
  const forbid = sh`if [ -e ${policyFile} ] && ! grep -q ANDAMIO_NO_SERVICES ${policyFile}; then
  mv -T ${policyFile} ${ownersPolicyFile}
fi
printf '%s\n' ${policy} | install -m 0755 /dev/stdin ${policyFile}`
  const allow = sh`if [ -e ${ownersPolicyFile} ]; then mv -fT ${ownersPolicyFile} ${policyFile}; else rm -f ${policyFile}; fi`
  await on.run(forbid, { what: 'keep services from starting' })
  await work({
    host: on.host,
    signal: on.signal,
    run: (script, options) => on.run(`export ANDAMIO_NO_SERVICES=1\n${script}`, options),
    upload: file => on.upload(file),
    waiting: (...wait) => on.waiting(...wait),
  }).finally(() => on.run(allow, { what: 'let services start again' }))
}

/** A mirror may have been built by a clock that is ahead of the host's. Lists that have expired are still refused. */
const anyFutureDate = `Acquire::Max-FutureTime=${10 * 365 * 24 * 3600}`

/** Fetches the lists of all repositories, or of one, given by its file. Fails if any list cannot be fetched. */
export function fetchLists(on: HostShell, only?: string): Promise<AptResult> {
  const limited =
    only === undefined
      ? []
      : [`Dir::Etc::sourcelist=${only}`, 'Dir::Etc::sourceparts=-', 'APT::Get::List-Cleanup=0', anyFutureDate]
  const options = ['APT::Update::Error-Mode=any', ...limited].flatMap(option => ['-o', option])
  return aptGet(on, ['update', ...options], 'fetch package lists')
}

/** Like `fetchLists`, but throws `apt-failed`. */
export const aptUpdate = async (on: HostShell, only?: string): Promise<void> =>
  throwIfAptFailed(on, await fetchLists(on, only), 'apt-get update')

/**
 * Runs dpkg, which refuses to remove any package that was not named. A plain name means all architectures. A dry run
 * comes first, because dpkg would still remove the others if one is needed.
 */
async function uninstall(on: HostShell, action: '--remove' | '--purge', names: readonly string[]): Promise<void> {
  // Without names, dpkg-query lists every package.
  if (names.length === 0) return
  const script = sh`set -- $(dpkg-query -W -f='\${binary:Package} ' -- ${names})
[ $# = 0 ] || { dpkg --no-act ${action} -- "$@" >/dev/null && dpkg ${action} -- "$@"; }`
  const result = await runWhenUnlocked(on, script, `remove ${names.join(' ')}`)
  throwIfAptFailed(on, result, `dpkg ${action} ${names.join(' ')}`)
}

export const removePackages = (on: HostShell, names: readonly string[]): Promise<void> =>
  uninstall(on, '--remove', names)

/** Also deletes the packages' configuration, and often their data. */
export const purge = (on: HostShell, names: readonly string[]): Promise<void> => uninstall(on, '--purge', names)

export async function aptMark(
  on: HostShell,
  mark: 'hold' | 'unhold' | 'auto' | 'manual',
  names: readonly string[],
): Promise<void> {
  const command = `apt-mark ${mark} ${names.join(' ')}`
  throwIfAptFailed(on, await runWhenUnlocked(on, sh`apt-mark ${exactNames} ${mark} -- ${names}`, command), command)
}

export function throwIfAptFailed(on: HostShell, { code, output }: AptResult, command: string): void {
  if (code === 0) return
  const lines = output.trimEnd().split('\n')
  const errors = lines.filter(line => /^(E|W|dpkg): /.test(line))
  throw new AndamioError({
    code: 'apt-failed',
    message: `${command} failed on ${on.host}`,
    place: on.host,
    cause: errors[0] ?? `it ended with status ${code}`,
    stderr: lines.slice(-15),
    next: adviseOn(output, on.host),
  })
}

function adviseOn(output: string, host: string): string {
  if (noConnection.test(output))
    return `${host} does not reach its package servers. Connect it, or set a proxy (docs/guides/network.md), then run again.`
  if (/^E: Repository .* changed its /m.test(output))
    return `If you expect this change, accept it on ${host} with \`apt-get update --allow-releaseinfo-change\`, then run again.`
  const dependants = new Set(output.match(/(?<=^ )\S+(?= (pre-)?depends on )/gm))
  if (output.includes('dependency problems prevent removal') && dependants.size > 0)
    return `Nothing was removed. Add ${[...dependants].join(', ')} to the packages to remove, or leave out those that are still needed.`
  return 'Fix the first error above, then run again.'
}

/** Runs a script that calls apt or dpkg, and repeats it while it fails on one of their locks. Throws `apt-locked`. */
export function runWhenUnlocked(on: HostShell, command: string, what: string): Promise<AptResult> {
  // Capture the status: the caller decides whether to wait, to fetch lists or to fail.
  const script = `${environment}\nset +e; output=$( ${withOutputPipe(command)} ); printf '%s\\n%s\\n' "$?" "$output"`
  const onWait = (holder: string) => on.waiting('the package lock', limitSeconds, holder)
  const timeoutError = (holder: string) => lockTimeoutError(on, holder)
  return pollUntil({ limitSeconds, everySeconds: 2, signal: on.signal, onWait, timeoutError }, async () => {
    const stdout = await on.run(script, { what, timeoutSeconds: 1800 })
    const [code = '', ...lines] = stdout.split('\n')
    const result = { code: Number(code), output: lines.join('\n') }
    const holder = result.code !== 0 && describeHeldLock(result.output)
    return holder ? notYet(holder) : result
  })
}

function lockTimeoutError(on: HostShell, holder: string): AndamioError {
  return new AndamioError(
    {
      code: 'apt-locked',
      message: `Another program has used apt on ${on.host} for more than ${limitSeconds / 60} minutes`,
      place: on.host,
      cause: holder,
      next: 'Wait for that process to finish, or stop it, then run again.',
    },
    exitCode.locked,
  )
}
