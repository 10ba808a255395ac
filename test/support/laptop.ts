import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { runForText } from '../../engine/process/testing/children.ts'
import { sh } from '../../engine/shell/sh.ts'
import { upstreamVars } from '../../kube/upstream.ts'
import manifest from '../../package.json' with { type: 'json' }
import { runLocalScript } from '../../providers/local/command.ts'
import { type PlaybookResult, project, type RunningPlaybook, startCommand } from './run-playbook.ts'

export interface LaptopOptions {
  /** A new folder, below folders that every user may enter. */
  readonly folder: string
  /** What Node reports, such as `darwin/arm64`. */
  readonly platform: string
  /** Programs on the PATH besides node, sh and ssh. */
  readonly programs?: readonly string[]
  /** Prefix of a command that enters the laptop's network. */
  readonly within: readonly string[]
  readonly env: NodeJS.ProcessEnv
  /** Contents of files in /etc that differ from this machine's, such as `resolv.conf`. */
  readonly etc: Readonly<Record<string, string>>
  /** Variables of the stand-in for upstream. */
  readonly upstream: Readonly<Record<string, string>>
}

/** The user `nobody`. */
const uid = '65534'
const shipped = ['package.json', ...new Set(manifest.files.flatMap(pattern => /^\w[^/]*/.exec(pattern) ?? []))]

/**
 * A student's machine: a user without root, an empty home, and a PATH without Go, compiler, image builder or kubectl.
 * Creating it needs root.
 */
export class Laptop {
  /** The user's home and working folder. */
  readonly home: string
  /** A script that runs its arguments on the laptop, such as `andamio status`. */
  readonly enter: string
  readonly #options: LaptopOptions

  private constructor(options: LaptopOptions) {
    this.#options = options
    this.home = homeIn(options.folder)
    this.enter = join(options.folder, 'enter')
  }

  static async create(options: LaptopOptions): Promise<Laptop> {
    const laptop = new Laptop(options)
    const { folder, programs = [], etc } = options
    for (const part of ['bin', 'etc', 'home']) await mkdir(join(folder, part), { recursive: true })
    for (const [name, text] of Object.entries(etc)) await writeFile(join(folder, 'etc', name), text)
    await writeFile(laptop.enter, enterScript(options), { mode: 0o755 })
    const script = sh`
cd ${folder}
for program in ${[process.execPath, 'sh', 'ssh', ...programs]}; do ln -s "$(command -v "$program")" bin/; done
ln -s ../package/playbooks/lib/cli.mjs bin/andamio
ln -s ../package/images/file-manager/client/clienteFileManager.mjs bin/clienteFileManager
cp ${join(project, 'test/support/laptop-preload.cjs')} preload.cjs
touch programs.log
chown ${uid}:${uid} home programs.log`
    await runLocalScript('setting up the laptop', script)
    await laptop.install()
    return laptop
  }

  /**
   * Copies the current sources to the laptop. The stand-in cannot sign with the publishers' keys, so the copy pins the
   * stand-in's two fingerprints; nothing else differs.
   */
  async install(): Promise<void> {
    const { folder, upstream } = this.#options
    const copy = join(folder, 'package')
    const pins = (['kubernetesFingerprint', 'dockerFingerprint'] as const).map(
      name => `s/${upstreamVars[name]}/${upstream[name]}/`,
    )
    const script = sh`
rm -rf ${copy}; mkdir ${copy}; cd ${project}
cp -a ${shipped} ${copy}
mkdir ${copy}/node_modules
sed -i ${pins.join(';')} ${copy}/kube/upstream.ts
chmod +x ${folder}/bin/andamio ${folder}/bin/clienteFileManager`
    await runLocalScript('installing on the laptop', script)
  }

  /** Starts `andamio COMMAND --json ARGS`. */
  start(command: string, ...args: readonly string[]): RunningPlaybook {
    return startCommand(command, [this.enter, 'andamio', command, '--json', ...args])
  }

  run(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
    return this.start(command, ...args).done
  }

  /** Runs a program and returns its stdout. Throws if it fails. */
  async exec(...command: readonly string[]): Promise<string> {
    const { exit, stdout, stderr } = await runForText(this.enter, command, { timeoutSeconds: 300 })
    if (exit !== 0) throw new Error(`${command.join(' ')} ended with status ${exit}: ${stdout}${stderr}`)
    return stdout
  }

  /** Names of all programs that Node has started, or tried to start. */
  async listStartedPrograms(): Promise<readonly string[]> {
    const lines = (await readFile(join(this.#options.folder, 'programs.log'), 'utf8')).split('\n')
    return [...new Set(lines.filter(Boolean).map(line => basename(line)))].sort()
  }
}

export const homeIn = (folder: string): string => join(folder, 'home')

function enterScript({ folder, platform, within, env }: LaptopOptions): string {
  const variables = Object.entries({
    ...env,
    HOME: homeIn(folder),
    PATH: join(folder, 'bin'),
    NODE_OPTIONS: `--require ${join(folder, 'preload.cjs')}`,
    LAPTOP_PLATFORM: platform,
    LAPTOP_PROGRAMS: join(folder, 'programs.log'),
    // npm would have installed the build for the reported platform.
    ESBUILD_BINARY_PATH: join(folder, `package/node_modules/@esbuild/linux-${process.arch}/bin/esbuild`),
  }).map(([name, value]) => `${name}=${value}`)
  const inside = sh`for name in $(ls ${folder}/etc); do mount --bind ${folder}/etc/"$name" /etc/"$name"; done
mount --bind ${join(project, 'node_modules')} ${folder}/package/node_modules
cd ${homeIn(folder)}
exec setpriv --reuid ${uid} --regid ${uid} --clear-groups --no-new-privs env -i ${variables} "$@"`
  return sh`#!/bin/sh
exec ${[...within, 'unshare', '--mount', 'sh', '-euc', inside]} sh "$@"
`
}
