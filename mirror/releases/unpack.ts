// Takes the programs out of a verified release, and lets each prove itself on this machine.
import { existsSync } from 'node:fs'
import { chmod, copyFile, readFile, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { extract } from 'tar'
import { runProgram } from '../../engine/process/run.ts'
import { clip, oneLine } from '../../engine/report/text.ts'
import { readLinuxProgram } from '../../kube/images/platform.ts'
import type { ReleasedPrograms } from './catalog.ts'

export const findMissingPrograms = ({ programs }: ReleasedPrograms, out: string): readonly string[] =>
  programs.filter(name => !existsSync(join(out, name)))

/** Adds the programs that `out` lacks and this file has. Takes regular files only. Layers come from the top down. */
export async function unpackPrograms(release: ReleasedPrograms, file: string, out: string): Promise<void> {
  const { format, folder = '' } = release
  const missing = findMissingPrograms(release, out)
  if (format === 'program') return copyFile(file, join(out, ...missing))
  if (format === 'image' && (await isEmptyLayer(file))) return
  const hidden = new Set<string>()
  await extract({
    file,
    cwd: out,
    strict: true,
    preserveOwner: false,
    // A larger read would raise the peak memory use.
    maxReadSize: 256 * 1024,
    filter(path, entry) {
      const absolute = resolve('/', path)
      for (const one of missing) if (hides(absolute, entry.type, `/${folder}${one}`)) hidden.add(one)
      const name = missing.find(one => `/${folder}${one}` === absolute)
      if (!name || entry.type !== 'File') return false
      entry.path = name
      return true
    },
  })
  const lost = findMissingPrograms(release, out).find(name => hidden.has(name))
  if (lost && format === 'image') throw new Error(`a layer removes ${folder}${lost}, or replaces it with a link`)
}

/** BuildKit writes only tar's end marker for an instruction that changes nothing, and node-tar refuses that. */
const isEmptyLayer = async (file: string): Promise<boolean> =>
  (await stat(file)).size < 1024 && gunzipSync(await readFile(file)).every(byte => byte === 0)

/** Whether a layer's entry hides a file of lower layers. See "Whiteouts" in the OCI image specification. */
function hides(path: string, type: string, file: string): boolean {
  const covers = (ancestor: string): boolean => `${file}/`.startsWith(join(ancestor, '/'))
  const name = basename(path)
  if (name === '.wh..wh..opq') return covers(dirname(path))
  if (name.startsWith('.wh.')) return covers(join(dirname(path), name.slice('.wh.'.length)))
  return type === 'Directory' ? path === file : covers(path)
}

/** Throws unless every program is there, runs, prints exactly the release's version, and takes the lab's flags. */
export async function checkPrograms(release: ReleasedPrograms, out: string, signal: AbortSignal): Promise<void> {
  const { programs, version, folder = '', versionArguments, versionStatus = 0, mayBeDynamic } = release
  const [missing] = findMissingPrograms(release, out)
  if (missing) throw new Error(`the release has no file ${folder}${missing}`)
  const exactVersion = new RegExp(`(^|\\s)v?${version.replaceAll('.', '\\.')}(\\s|$)`)
  for (const name of programs) {
    const program = join(out, name)
    await chmod(program, 0o755)
    const { code, printed } = await tryProgram(program, versionArguments?.[name] ?? ['--version'], signal)
    if (code !== versionStatus)
      throw new Error(`${name} does not run here: ${clip(printed, 160) || `exit status ${code}`}`)
    // CoreDNS prints `CoreDNS-1.14.2`.
    if (!exactVersion.test(printed.replace(/^\w+-/, '')))
      throw new Error(`${name} prints "${clip(printed, 80)}", not version ${version}`)
    if (!mayBeDynamic?.includes(name) && readLinuxProgram(program)?.isDynamic)
      throw new Error(`${name} is not linked statically`)
    await checkFlags(release, program, signal)
  }
}

async function checkFlags(
  { flagTrial, readFlags }: ReleasedPrograms,
  program: string,
  signal: AbortSignal,
): Promise<void> {
  if (!flagTrial || !readFlags) return
  const { before = [], after, prints } = flagTrial
  const { printed } = await tryProgram(program, [...before, ...readFlags(), ...after], signal)
  if (!printed.includes(prints)) throw new Error(`${basename(program)} refuses the lab's flags: ${clip(printed, 160)}`)
}

async function tryProgram(
  program: string,
  args: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly code: number | null; readonly printed: string }> {
  const lines: string[] = []
  // Without the user's variables: etcd and the CNI plugins take their options from them.
  const options = {
    env: {},
    cwd: dirname(program),
    signal,
    timeoutSeconds: 60,
    graceSeconds: 1,
    onLine: (line: string) => lines.push(line),
  }
  const { code, startError } = await runProgram(program, args, options)
  return { code, printed: startError?.message ?? oneLine(lines.join('\n')) }
}
