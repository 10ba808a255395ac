import type { HostProbe } from '../resource/probe.ts'
import { absent, present } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { checkName } from './names.ts'
import { heading, section } from './path-state.ts'

export type PackageState = {
  readonly version: string
  readonly held: boolean
  /**
   * `installed`, or the state that a killed dpkg left: `unpacked`, `half-configured` ...; `in the way` if the
   * installation of a desired package would remove this one.
   */
  readonly status: string
  /** It was installed as a dependency, so autoremove may remove it. */
  readonly automatic?: true
  /** The role that wants another version also declares its hold. */
  readonly heldByRole?: true
}
/** By name; without packages that are not installed or have only configuration left. */
export type PackagesState = { readonly [name: string]: PackageState }

export const checkPackage = (name: string): string =>
  checkName('package name', name, /^[a-z0-9][a-z0-9+.-]+(:[a-z0-9-]+)?$/)

export const withoutArchitecture = (name: string): string => name.replace(/:.*/, '')

const statuses: Readonly<Record<string, string>> = {
  i: 'installed',
  U: 'unpacked',
  F: 'half-configured',
  H: 'half-installed',
  W: 'triggers-awaited',
  t: 'triggers-pending',
}

/** All packages of a play are read by one `dpkg-query`, which exits with 1 if it does not know one of them. */
export const dpkgProbe = (names: readonly string[]): HostProbe<PackagesState> => ({
  of: 'host',
  merge: 'dpkg',
  keys: names,
  script: statesScript,
  parse: output => resultOf(readStates(output, names)),
})

/** Also finds the packages of which only the configuration is left. */
export const purgeProbe = (names: readonly string[]): HostProbe<PackagesState> => ({
  ...dpkgProbe(names),
  parse: output => resultOf(readStates(output, names, { ...statuses, c: 'config-files' })),
})

/** The state of a virtual package of which a provider is installed. */
export const provided: PackageState = { version: 'provided', held: false, status: 'installed' }

const readProvided = (output: string, names: readonly string[]): readonly (readonly [string, PackageState])[] =>
  names.filter(name => output.split('\n').includes(`Provided: ${name}`)).map(name => [name, provided])

/** Adds the virtual packages among `names` to what `probe` finds. */
export const withVirtual = (probe: HostProbe<PackagesState>, names: readonly string[]): HostProbe<PackagesState> => ({
  ...probe,
  keys: [...names, ...names.map(name => `wanted ${name}`)],
  parse: output => {
    const real = probe.parse(output)
    return resultOf({ ...Object.fromEntries(readProvided(output, names)), ...(real.is === 'present' && real.state) })
  },
})

/**
 * For packages that must be installed. Also reads apt's marks, and counts a virtual package as installed if a provider
 * is.
 */
export const installProbe = (names: readonly string[], mayBeVirtual: readonly string[]): HostProbe<PackagesState> => ({
  ...withVirtual(dpkgProbe(names), names),
  parse: output => {
    const lines = output.split('\n')
    return resultOf(
      Object.fromEntries([
        ...readProvided(output, mayBeVirtual),
        ...Object.entries(readStates(output, names)).map(([name, state]) => [
          name,
          { ...state, ...(isAutomatic(lines, name) && { automatic: true }) },
        ]),
      ]),
    )
  },
})

/** apt has a mark for each architecture. A name without an architecture counts as manual if any mark is manual. */
function isAutomatic(lines: readonly string[], name: string): boolean {
  const [plain, architecture] = name.split(':')
  const marks = lines.filter(
    (line, at) =>
      line === `Package: ${plain}` &&
      (architecture === undefined || lines[at + 1] === `Architecture: ${architecture}`) &&
      lines[at + 2] === 'Auto-Installed: 1',
  )
  const installed = lines.map(line => line.split(/ +/)).filter(([one, flags = '']) => one === name && flags[1] === 'i')
  return marks.length >= Math.max(1, installed.length)
}

/** Disables apt's cache files, which even a query would write. */
export const noCacheOptions: readonly string[] = ['-o', 'Dir::Cache::pkgcache=', '-o', 'Dir::Cache::srcpkgcache=']

/** apt-cache is slow, so it runs only for a provided name, to check that no real package has that name. */
function statesScript(keys: readonly string[]): string {
  const names = keys.filter(key => !key.includes(' '))
  const query = queryScript(names)
  const wanted = names.filter(name => keys.includes(`wanted ${name}`))
  if (wanted.length === 0) return query
  return sh`states=$(${raw(query)}) || exit
printf '%s\n' "$states"
for name in ${wanted}; do
  case $states in (*"$name "?[nc]" "*)
    if dpkg-query -W -f='\${db:Status-Abbrev}, \${Provides},\n' | grep -q "^.i.*, $name[ ,]" &&
      [ -z "$(apt-cache ${noCacheOptions} show "$name" 2>/dev/null)" ]; then echo "Provided: $name"; fi ;;
  esac
done
grep -sxF -A 2 ${wanted.flatMap(name => ['-e', `Package: ${withoutArchitecture(name)}`])} /var/lib/apt/extended_states || :`
}

/** Prints a line for each architecture of a plain name, and one for each name with an architecture. */
function queryScript(names: readonly string[]): string {
  const query = (label: string, packages: readonly string[]) =>
    sh`dpkg-query -W -f='${raw(label)} \${db:Status-Abbrev} \${Version}\n' -- ${packages} 2>/dev/null; [ $? -le 1 ]`
  const plain = query(sh`\${Package}`, [...new Set(names.map(withoutArchitecture))])
  const qualified = names.filter(name => name.includes(':'))
  return qualified.length === 0 ? plain : `${plain} && { ${query(sh`\${Package}:\${Architecture}`, qualified)}; }`
}

function readStates(output: string, names: readonly string[], counted = statuses): PackagesState {
  const found: Record<string, PackageState> = {}
  for (const line of output.split('\n')) {
    const [name = '', flags = '', version = ''] = line.split(/ +/)
    const status = counted[flags.charAt(1)]
    // If there is a package for two architectures, the installed one counts.
    if (!names.includes(name) || status === undefined || found[name]?.status === 'installed') continue
    found[name] = { version, held: flags.startsWith('h'), status }
  }
  return found
}

const resultOf = (found: PackagesState) => (Object.keys(found).length > 0 ? present(found) : absent)

/** A package and the names in its fields Conflicts, Replaces and Provides. */
interface Replacing {
  readonly name: string
  readonly replaces: readonly string[]
}

/**
 * Like `dpkgProbe`; for each package of `replacing` that is not installed, it also finds the packages that its
 * installation would remove. The caller supplies the replaced names, because the host does not know the package before
 * its repository exists.
 */
export const replacingProbe = (
  names: readonly string[],
  replacing: readonly Replacing[],
): HostProbe<PackagesState> => ({
  of: 'host',
  keys: [],
  script: () => `${heading('states')}
states=$(${statesScript(names)}) || exit; printf '%s\\n' "$states"
${replacing.map(tableScript).join('\n')}`,
  parse: output => {
    const conflicting = replacing.flatMap(({ name, replaces }) =>
      findRemovedPackages(replaces, section(output, name).split('\n').flatMap(readInstalled)),
    )
    return resultOf({
      ...Object.fromEntries(
        conflicting.map(({ name, version, held }) => [name, { version, held, status: 'in the way' }] as const),
      ),
      ...readStates(section(output, 'states'), names),
    })
  },
})

/** Prints all installed packages if any of them may be replaced; most hosts have none and print nothing. */
const tableScript = ({ name, replaces }: Replacing): string => sh`${raw(heading(name))}
case $states in
  (${name}' '?i* | *[[:space:]]${name}' '?i*) ;;
  (*) table=$(dpkg-query -W -f='\${db:Status-Abbrev}|\${Package}|\${Version}|\${Provides}|\${Pre-Depends}, \${Depends}\n')
    for replaced in ${replaces}; do
      case $table in (*"$replaced"*) printf '%s\n' "$table"; break ;; esac
    done ;;
esac`

interface Installed {
  readonly name: string
  readonly version: string
  readonly held: boolean
  readonly provides: readonly string[]
  /** Each item is a list of alternatives, one of which must be installed. */
  readonly needs: readonly (readonly Relation[])[]
}

/** `runc (>= 1.0)`: a relation with a version is not met by a package that only provides the name (deb-control(5)). */
interface Relation {
  readonly name: string
  readonly versioned: boolean
}

function readInstalled(line: string): readonly Installed[] {
  const [flags = '', name = '', version = '', provides = '', ...rest] = line.split('|')
  if (flags.charAt(1) !== 'i') return []
  const listed = (text: string): readonly string[] => text.split(',').filter(part => part.trim() !== '')
  const needs = listed(rest.join('|')).map(one => one.split('|').map(relation))
  return [
    { name, version, held: flags.startsWith('h'), provides: listed(provides).map(one => relation(one).name), needs },
  ]
}

function relation(text: string): Relation {
  const [, name = '', versioned] = /^\s*([a-z0-9+.-]+)(?::\w+)?\s*(\()?/.exec(text) ?? []
  return { name, versioned: versioned !== undefined }
}

/** Returns the packages with a replaced name, and those that depend on them, sorted by name. */
function findRemovedPackages(replaces: readonly string[], table: readonly Installed[]): readonly Installed[] {
  const has = ({ name, provides }: Installed, wanted: string): boolean => name === wanted || provides.includes(wanted)
  const removed = new Set(table.filter(one => replaces.some(name => has(one, name))))
  const isMet = ({ name, versioned }: Relation): boolean =>
    (!versioned && replaces.includes(name)) || table.some(one => !removed.has(one) && has(one, name))
  const isBroken = (alternatives: readonly Relation[]): boolean =>
    alternatives.some(({ name }) => [...removed].some(one => has(one, name))) && !alternatives.some(isMet)
  for (let before = -1; before < removed.size;) {
    before = removed.size
    for (const one of table) if (one.needs.some(isBroken)) removed.add(one)
  }
  return [...removed].sort((one, other) => (one.name < other.name ? -1 : 1))
}

/**
 * Compares versions of Debian packages as dpkg does (deb-version(7)): negative if the first is older, 0 if they are
 * equal, positive if it is newer.
 */
export function compareVersions(one: string, other: string): number {
  const [a, b] = [parse(one), parse(other)]
  return a.epoch - b.epoch || compareParts(a.upstream, b.upstream) || compareParts(a.revision, b.revision)
}

function parse(version: string): { readonly epoch: number; readonly upstream: string; readonly revision: string } {
  const [, epoch = '0', rest = ''] = /^(?:(\d+):)?(.*)$/s.exec(version) ?? []
  const dash = rest.lastIndexOf('-')
  return {
    epoch: Number(epoch),
    upstream: dash < 0 ? rest : rest.slice(0, dash),
    revision: dash < 0 ? '' : rest.slice(dash + 1),
  }
}

/** Compares non-digits and numbers in turn. */
function compareParts(one: string, other: string): number {
  let [a, b] = [one, other]
  while (a !== '' || b !== '') {
    const [letters, otherLetters] = [/^\D*/.exec(a)?.[0] ?? '', /^\D*/.exec(b)?.[0] ?? '']
    for (let at = 0; at < Math.max(letters.length, otherLetters.length); at++) {
      const differs = weight(letters[at]) - weight(otherLetters[at])
      if (differs !== 0) return differs
    }
    ;[a, b] = [a.slice(letters.length), b.slice(otherLetters.length)]
    const [digits, otherDigits] = [/^\d*/.exec(a)?.[0] ?? '', /^\d*/.exec(b)?.[0] ?? '']
    const differs = BigInt(digits || 0) - BigInt(otherDigits || 0)
    if (differs !== 0n) return differs > 0n ? 1 : -1
    ;[a, b] = [a.slice(digits.length), b.slice(otherDigits.length)]
  }
  return 0
}

/** A tilde sorts before everything, even the end; letters sort before all other characters. */
function weight(character: string | undefined): number {
  if (character === '~') return -1
  if (character === undefined) return 0
  return /[A-Za-z]/.test(character) ? character.charCodeAt(0) : character.charCodeAt(0) + 256
}
