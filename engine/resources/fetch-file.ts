import { createWriteStream } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { finished } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { hashOfFile } from '../archive/hash-of-file.ts'
import type { HostWriter } from '../resource/host.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { fillFileAtomically } from '../state/atomic.ts'
import { expandHome } from '../state/home.ts'
import { checkPath } from './names.ts'
import { findMissingPrerequisite, mayWriteTo, whyUnpredictable } from './prerequisites.ts'

export interface FetchFileOptions {
  /** A file on the host, or a link to one. */
  readonly from: string
  /** A folder on this machine, created if it is missing. Give each host its own: `'fetched/' + host`. */
  readonly into: URL | string
  /** Path of the copy, relative to `into` and inside it. Default: the file's name on the host. */
  readonly name?: string
}

type FetchState = { readonly hasSource: boolean; readonly copy: 'same' | 'different' | null }

const timeoutSeconds = 3600

/**
 * A copy of a host's file on this machine, exact to the byte, and replaced atomically. The file may be secret, so the
 * copy has mode 0600, and reports show no checksum.
 */
export function fetchFile({ from, into, name = basename(from) }: FetchFileOptions): Resource<FetchState> {
  const folder = resolve(into instanceof URL ? fileURLToPath(into) : expandHome(into))
  const path = resolve(folder, name)
  if (!path.startsWith(join(folder, sep)))
    throw new TypeError(`fetchFile: the name ${JSON.stringify(name)} points outside ${folder}`)
  const content = `copy of ${checkPath(from)}`
  return {
    kind: 'fetch',
    id: path,
    after: [{ kind: 'file', id: from }],
    probe: {
      of: 'both',
      host: {
        of: 'host',
        keys: [],
        timeoutSeconds: 300,
        script: () => sh`[ ! -f ${from} ] || sha256sum <${from}`,
        parse: output => (output === '' ? absent : present(output.slice(0, 64))),
      },
      api: onOperator(() => hashFile(path)),
      combine: compareHashes,
    },
    diff(current) {
      const copy = current.is === 'present' ? current.state.copy : null
      return copy === 'same' ? [] : [{ attribute: 'content', before: copy, after: content }]
    },
    unsure: (current, will) =>
      current.is === 'present' && current.state.copy
        ? whyUnpredictable(will, earlier => mayWriteTo(earlier, from))
        : undefined,
    refuse: (current, will) =>
      current.is === 'present' && !current.state.hasSource
        ? findMissingPrerequisite('fetchFile', [{ kind: 'file', id: from }], will)
        : undefined,
    // A later resource may remove a temporary source.
    isSettled: current => current.is === 'present' && !current.state.hasSource && current.state.copy !== null,
    adviseOn: () => `${from} is still being written. Copy it on the host, and fetch the copy.`,
    apply: on => receive(on, from, path),
  }
}

function compareHashes(source: Answer<string>, copy: Answer<string>): Answer<FetchState> {
  if (source.is === 'unknown') return source
  if (copy.is === 'unknown') return copy
  const hasSource = source.is === 'present'
  if (copy.is === 'absent') return present({ hasSource, copy: null })
  return present({ hasSource, copy: hasSource && source.state === copy.state ? 'same' : 'different' })
}

async function hashFile(path: string): Promise<Answer<string>> {
  try {
    return present(await hashOfFile(path, 'sha256', 'hex'))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    return code === 'ENOENT' ? absent : unknown(`${path} on this machine: ${message}`)
  }
}

async function receive(on: HostWriter, from: string, path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await fillFileAtomically(path, async partial => {
    const stdout = createWriteStream(partial, { flags: 'wx', mode: 0o600 })
    const received = on.run(sh`cat -- ${from}`, { what: `fetch ${from}`, timeoutSeconds, stdout })
    const results = await Promise.allSettled([finished(stdout), received.finally(() => stdout.end())])
    for (const result of results) if (result.status === 'rejected') throw result.reason
  })
}
