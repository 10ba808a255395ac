import { type AnyResource, present, type Resource } from '../../engine/resource/resource.ts'
import { purge, repairDpkg } from '../../engine/resources/apt-get.ts'
import { heading, section } from '../../engine/resources/path-state.ts'

interface LabPackages {
  /** Removed if apt's history shows that andamio has installed them. */
  readonly ifOurs: readonly string[]
  /** Removed even if the lab has not installed them. */
  readonly always: readonly string[]
  /** Read-only script that prints the names of packages that the host uses for something else. */
  readonly inUse: string
}

/** Names of the packages to purge (`leaving`) and of those that remain installed (`staying`). */
type RemovalPlan = { readonly leaving: readonly string[]; readonly staying: readonly string[] }

/**
 * Purges the lab's packages and the dependencies that came with them, except those that another package needs. `then`
 * returns what is removed afterwards, depending on the packages that stay.
 */
export function packagesRemoved(
  packages: LabPackages,
  then: (staying: readonly string[]) => readonly AnyResource[],
): Resource<RemovalPlan> {
  return {
    kind: 'apt-packages',
    id: 'of the lab',
    probe: {
      of: 'host',
      keys: [],
      timeoutSeconds: 60,
      script: () => `${listPackagesScript}\n${heading('in use')}\n${packages.inUse}\n:`,
      parse: output => present(planRemoval(output, packages)),
    },
    diff: current =>
      current.is === 'present'
        ? current.state.leaving.map(name => ({ attribute: name, before: 'installed', after: null }))
        : [],
    expand: current => (current.is === 'present' ? then(current.state.staying) : []),
    async apply(on, current) {
      await repairDpkg(on)
      if (current.is === 'present') await purge(on, current.state.leaving)
    },
  }
}

const listPackagesScript = `${heading('history')}
ls -tr /var/log/apt/history.log* 2>/dev/null | xargs -r zcat -f | grep -E '^(Start-Date|Commandline|Install):'
${heading('packages')}
dpkg-query -Wf '\${db:Status-Status};\${Package};\${Provides};\${Pre-Depends},\${Depends}\\n' || exit
${heading('automatic')}
apt-mark showauto || exit`

/** Options that distinguish andamio's apt-get calls from all others. */
const ourCommand = /^Commandline: .*DPkg::Lock::Timeout=0 .*Dpkg::Use-Pty=0/m

function planRemoval(output: string, { ifOurs, always }: LabPackages): RemovalPlan {
  const automatic = section(output, 'automatic').split('\n')
  const inUse = section(output, 'in use').split('\n')
  const installedByUs = installedWith([...ifOurs, ...always], section(output, 'history'))
  const ours = installedByUs.filter(name => ifOurs.includes(name) || automatic.includes(name))
  const leaving = new Set([...always, ...ours].filter(name => !inUse.includes(name)))

  const installed = readPackages(section(output, 'packages'))
  const staying = installed.filter(({ name }) => !leaving.has(name))
  // `staying` grows during the loop, so transitive dependencies stay too.
  for (const { needs } of staying)
    for (const other of installed)
      if (other.provides.some(name => needs.includes(name)) && leaving.delete(other.name)) staying.push(other)
  return {
    leaving: installed.map(({ name }) => name).filter(name => leaving.has(name)),
    staying: staying.filter(({ hasFiles }) => hasFiles).map(({ name }) => name),
  }
}

/** Packages that were last installed by one of our commands, together with one of `names`. */
function installedWith(names: readonly string[], history: string): readonly string[] {
  const installedByUs = new Set<string>()
  for (const entry of history.split(/^Start-Date:/m)) {
    const installed = namesIn(/^Install: (.*)$/m.exec(entry)?.[1])
    const isOurs = ourCommand.test(entry) && installed.some(name => names.includes(name))
    for (const name of installed) isOurs ? installedByUs.add(name) : installedByUs.delete(name)
  }
  return [...installedByUs]
}

function readPackages(list: string) {
  const rows = list.split('\n').map(line => line.split(';'))
  return rows
    .filter(([status]) => status !== 'not-installed')
    .map(([status, name = '', provides, depends]) => {
      const hasFiles = status !== 'config-files'
      return { name, hasFiles, provides: [name, ...namesIn(provides)], needs: hasFiles ? namesIn(depends) : [] }
    })
}

/** The names in `libc6:amd64 (2.36, automatic), mawk | awk`. */
const namesIn = (list = ''): readonly string[] => list.replace(/\([^)]*\)|:\w+/g, '').match(/[^\s,|]+/g) ?? []
