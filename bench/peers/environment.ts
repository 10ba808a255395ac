import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pythonEnvironment } from '../../engine/play/testing/python.ts'
import { runForText } from '../../engine/process/testing/children.ts'

/** ansible-core has neither sysctl nor mount, so this collection is extracted from the full `ansible` package. */
const collections = { requirement: 'ansible==15.1.0', only: 'ansible_collections/ansible/posix/' }

export interface PeersEnvironment {
  /** Folder with the executables of the compared tools. */
  readonly bin: string
  readonly collections: string
  /** Strategy plug-ins of Mitogen. */
  readonly mitogen: string
  /** Checkout of a release of andamio, to benchmark as another contender. */
  readonly release?: string | undefined
  /** Names and versions for docs/performance.md. */
  readonly versions: Readonly<Record<string, string>>
}

/**
 * Returns a virtual environment with the peers, created once per set of versions; reports progress, because that takes
 * a minute.
 */
export async function peersEnvironment(): Promise<PeersEnvironment> {
  const text = await readFile(new URL('./requirements.txt', import.meta.url), 'utf8')
  const folder = await pythonEnvironment({
    name: 'bench-peers',
    packages: text.trim().split('\n'),
    extraCacheKeys: Object.values(collections),
    async postInstall(folder, bin) {
      await run(join(bin, 'pip'), ['download', '--quiet', '--no-deps', '--dest', folder, collections.requirement])
      await run(join(bin, 'python'), ['-c', unpack, folder, collections.only])
    },
  })
  const bin = join(folder, 'bin')
  const versions = Object.fromEntries(
    ['ansible-core', 'mitogen', 'pyinfra'].map(name => [
      name,
      text.match(new RegExp(`^${name}==(.+)$`, 'm'))?.[1] ?? '',
    ]),
  )
  const found = await run(join(bin, 'python'), ['-c', 'import ansible_mitogen as m; print(m.__path__[0])'])
  return {
    bin,
    collections: join(folder, 'collections'),
    mitogen: join(found.trim(), 'plugins', 'strategy'),
    versions,
  }
}

const unpack = `import glob, os, sys, zipfile
folder, only = sys.argv[1:]
[wheel] = glob.glob(folder + '/ansible-*.whl')
with zipfile.ZipFile(wheel) as archive:
    archive.extractall(folder + '/collections', [name for name in archive.namelist() if name.startswith(only)])
os.remove(wheel)
`

async function run(program: string, args: readonly string[]): Promise<string> {
  const { exit, stdout, stderr } = await runForText(program, args, { timeoutSeconds: 600 })
  if (exit !== 0) throw new Error(`${program} ${args.join(' ')} ended with ${exit}: ${stdout}${stderr}`)
  return stdout
}
