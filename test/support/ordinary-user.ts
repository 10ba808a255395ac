/** A user without sudo who exists only in mount namespaces of the test, so that this machine's accounts stay as they are. */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { hashOf } from '../../engine/state/hash.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { debianGo } from '../../mirror/go-toolchain.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { mirrorSteps } from '../../mirror/steps.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { maxMapCount, raiseSysctl, releaseSysctl, requiredMapCount } from '../../providers/local/shared-sysctl.ts'
import { commandLine, type PlaybookResult, project, startCommand } from './run-playbook.ts'
import { recordStarted } from './started.ts'

export function useOrdinaryUser(compiled: readonly MirrorStep[], name?: string) {
  const user = defineOrdinaryUser(compiled, name)
  beforeAll(user.create, 90 * 60_000)
  afterAll(user.remove)
  return user
}

/** All of the mirror that the default lab uses. */
export const wholeMirror: readonly MirrorStep[] = [
  ...mirrorSteps,
  debianGo,
  ...stepsForBase('docker.io/library/node:26-trixie-slim'),
]

/** `compiled` are parts of the mirror that the user gets from root's cache: they take long, and need no privilege. */
export function defineOrdinaryUser(compiled: readonly MirrorStep[], name = 'user', parent = process.env.KEEP_LAB) {
  const folder = parent ? resolve(parent, name) : mkdtempSync(join(tmpdir(), 'andamio-user-'))
  // Each has its own ids, because all processes of a user are ended at once.
  const number = Number.parseInt(hashOf([folder]).slice(0, 3), 16)
  const [uid, firstSubordinate] = [61000 + number, 0x60000000 + number * 65536]
  const home = join(folder, 'home')
  const checkout = join(home, 'Prácticas de SD', 'andamio')
  const enter = sh`cd ${folder}
for file in passwd group subuid subgid; do mount --bind $file /etc/$file; done
mount -t tmpfs none /dev/net
mknod -m 0666 /dev/net/tun c 10 200
mount --rbind ${project} ${checkout}
cd ${checkout}
exec setpriv --reuid ${uid} --regid ${uid} --clear-groups "$@"`
  const variables = [`HOME=${home}`, `PATH=${dirname(process.execPath)}:/usr/local/bin:/usr/bin:/bin`, 'LANG=C.UTF-8']
  const quiet = ['AWS_EC2_METADATA_DISABLED=true', 'npm_config_update_notifier=false', 'DOCKER_HOST=unix:///none']
  // How this machine reaches the package registries.
  const inherited = Object.entries(process.env)
    .filter(([name]) =>
      /^(NODE_EXTRA_CA_CERTS|SSL_CERT_FILE|GOPROXY|ANDAMIO_ACCELERATOR|ANDAMIO_DOWNLOADS|(https?|no)_proxy)$/i.test(
        name,
      ),
    )
    .map(pair => pair.join('='))
  const within = ['unshare', '--mount', 'sh', '-euc', enter, 'sh', 'env', '-i', ...variables, ...quiet, ...inherited]

  function setSubordinateIds(count: number): void {
    for (const file of ['subuid', 'subgid'])
      writeFileSync(join(folder, file), `andamio-user:${firstSubordinate}:${count}\n`)
  }

  /** The living processes of the user and of its subordinate ids. */
  function listProcesses(): readonly number[] {
    return readdirSync('/proc').flatMap(pid => {
      if (!/^\d+$/.test(pid) || !statSync(`/proc/${pid}`, { throwIfNoEntry: false })) return []
      const [, state, owner] = /^State:\s+(\w)[\s\S]*^Uid:\s+(\d+)/m.exec(readOrEmpty(`/proc/${pid}/status`)) ?? []
      const isOwn = Number(owner) === uid || Math.floor((Number(owner) - firstSubordinate) / 65536) === 0
      return isOwn && state !== 'Z' ? [Number(pid)] : []
    })
  }
  const killAll = () =>
    runLocalScript("ending the user's processes", sh`kill -KILL ${listProcesses()} 2>/dev/null || :`)

  let forget: (() => void) | undefined

  async function create(): Promise<void> {
    forget = recordStarted(basename(folder), { userFolder: folder })
    await raiseSysctl(basename(folder), requiredMapCount([]), maxMapCount)
    if (existsSync(join(folder, 'subuid'))) return
    await buildMirror({ cacheFolder: cacheFolder(), emit() {}, signal: new AbortController().signal }, compiled)
    const parts = await Promise.all(compiled.map(step => folderOf(cacheFolder(), step)))
    const script = sh`mkdir -p ${checkout}; cd ${folder}; chmod 0755 .; chmod 0750 home
{ cat /etc/passwd; echo ${`andamio-user:x:${uid}:${uid}::${home}:/bin/sh`}; } >passwd
{ cat /etc/group; echo ${`andamio-user:x:${uid}:`}; } >group`
    await runLocalScript('creating the user', script)
    await giveMirrorParts(parts)
    setSubordinateIds(65536)
  }

  /** Copies folders of root's mirror, and gives the user the whole home. */
  async function giveMirrorParts(parts: readonly string[]): Promise<void> {
    const copies = parts.map(part => {
      const into = join(home, '.cache/andamio/mirror', basename(dirname(part)))
      return sh`mkdir -p ${into}; cp -an ${part} ${into}`
    })
    await runLocalScript("copying the user's mirror", [...copies, sh`chown -R ${uid}:${uid} ${home}`].join('\n'))
  }

  async function remove(): Promise<void> {
    if (process.env.KEEP_LAB) return
    await killAll()
    await releaseSysctl(basename(folder), maxMapCount)
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
    forget?.()
  }

  return {
    create,
    remove,
    uid,
    home,
    within,
    giveMirrorParts,
    setSubordinateIds,
    listProcesses,
    /** As a reboot of the machine does. */
    killAll,
    run: (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> =>
      startCommand(playbook, [...within, ...commandLine(playbook), '--json', ...args]).done,
    sh: (script: string) => runScript(within, script),
  }
}

/** Runs a script behind the prefix `within`, and returns its output. Throws if it fails. */
export async function runScript(within: readonly string[], script: string): Promise<string> {
  const [program = '', ...args] = [...within, 'sh', '-euc', script]
  const { exit, stdout, stderr } = await runForText(program, args, { timeoutSeconds: 900 })
  if (exit !== 0) throw new Error(`status ${exit}: ${stdout}${stderr}`)
  return stdout.trim()
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
