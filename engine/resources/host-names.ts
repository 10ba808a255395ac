import { access, constants, open, readFile } from 'node:fs/promises'
import { Late } from '../resource/late.ts'
import { absent, onOperator, present, type Resource } from '../resource/resource.ts'
import { compare, removal } from './content.ts'

const hostsFile = '/etc/hosts'

interface HostNames {
  readonly lab: string
  readonly names: readonly string[]
  /** Each name maps to all addresses: many programs try the next one if the first does not answer. */
  readonly addresses: Late<readonly string[]>
  /** Whether to keep the lab's existing names. */
  readonly keep: boolean
  readonly path?: string
}

type Lines = { readonly lines: readonly string[]; readonly writable: boolean }

/**
 * A lab's host names in this machine's /etc/hosts, between two comments; every other byte of the file stays. If this
 * user may not write the file, nothing changes.
 */
export function hostNames({ lab, names, addresses, keep, path = hostsFile }: HostNames): Resource<Lines, undefined> {
  const desired = (found: readonly string[]): Late<readonly string[]> => {
    const kept = keep ? found.flatMap(line => line.split(' ').slice(1)) : []
    const sorted = [...new Set([...kept, ...names])].sort()
    // No names means no lines, which check mode knows before the hosts have addresses.
    if (sorted.length === 0) return new Late(addresses.what, () => [])
    return addresses.map(all => all.map(address => [address, ...sorted].join(' ')))
  }
  return {
    kind: 'host-names',
    id: path,
    probe: onOperator(async () => present(await read(path, lab))),
    diff(current) {
      const { lines, writable } = current.is === 'present' ? current.state : { lines: [], writable: true }
      return writable ? compare({ lines: desired(lines) }, { lines }) : []
    },
    apply: async (_, current) => write(path, lab, desired(current.is === 'present' ? current.state.lines : []).now()),
  }
}

/** Removes the names of a lab, if there are any. */
export const hostNamesAbsent = (lab: string, path = hostsFile): Resource<Lines, undefined> => ({
  kind: 'host-names',
  id: path,
  probe: onOperator(async () => {
    const found = await read(path, lab)
    return found.lines.length === 0 ? absent : present(found)
  }),
  diff: current => (current.is === 'present' && current.state.writable ? removal() : []),
  apply: () => write(path, lab, []),
})

const begin = (lab: string): string => `# Names of the lab ${lab}, written by andamio`
const end = (lab: string): string => `# End of the lab ${lab}`
const blockOf = (lab: string): RegExp => new RegExp(`^${begin(lab)}\n((?:.*\n)*?)${end(lab)}\n`, 'm')

async function read(path: string, lab: string): Promise<Lines> {
  const text = await readFile(path, 'latin1').catch(error => {
    if (error.code === 'ENOENT') return ''
    throw error
  })
  const writable = await access(path, constants.W_OK).then(
    () => true,
    () => false,
  )
  return { lines: blockOf(lab).exec(text)?.[1]?.split('\n').slice(0, -1) ?? [], writable }
}

/**
 * Writes in place, because the file is a mount in many containers. The lab's lines go at the top: the file may lack a
 * final newline, so appended lines could not be removed without a trace.
 */
async function write(path: string, lab: string, lines: readonly string[]): Promise<void> {
  const file = await open(path, 'r+')
  try {
    // Latin-1 keeps every byte, whatever the encoding.
    const others = (await file.readFile('latin1')).replace(blockOf(lab), '')
    const own = lines.length === 0 ? '' : [begin(lab), ...lines, end(lab), ''].join('\n')
    const text = Buffer.from(own + others, 'latin1')
    await file.write(text, 0, text.length, 0)
    await file.truncate(text.length)
  } finally {
    await file.close()
  }
}
