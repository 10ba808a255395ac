// The keys that verify Debian's archive. A machine's own may be older than the archive's, as on Ubuntu 22.04.
import { chmod, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../engine/errors.ts'
import { debianKeyring } from '../engine/provider/apt-sources.ts'
import { dearmour, fingerprints } from '../engine/resources/openpgp.ts'

/** Exported from debian-archive-keyring 2023.3+deb12u2 with `gpg --armor --export-options export-minimal --export`. */
const keysFile = fileURLToPath(new URL('./debian-keys.asc', import.meta.url))

const pinnedFingerprints: readonly string[] = [
  // Debian 12: the archive, the security archive and the release.
  'B8B80B5B623EAB6AD8775C45B7C5D7D6350947F8',
  '05AB90340C0C5E797F44A8C8254CF3B5AEC0A8F0',
  '4D64FEC119C2029067D6E791F8D2585B8783D481',
  // Debian 13
  '04B54C3CDCA79751B16BC6B5225629DF75B188BD',
  '5E04A1E3223A19A20706E20F9904613D4CCE68C6',
  '41587F7DB8C774BCCF131416762F67A0B2C39DE4',
]

/** Returns a binary keyring. Throws `package-altered` if the file is damaged, or has a key that is not pinned. */
export async function readDebianKeys(file: string = keysFile): Promise<Uint8Array> {
  try {
    const keys = dearmour(await readFile(file, 'utf8'))
    const foreign = fingerprints(keys).find(one => !pinnedFingerprints.includes(one))
    if (foreign) throw new Error(`the fingerprint ${foreign} is not pinned`)
    return keys
  } catch (error) {
    throw new AndamioError({
      code: 'package-altered',
      message: "andamio's copy of Debian's archive keys cannot be used",
      place: file,
      cause: (error as Error).message,
      next: 'Restore the file with git, or install andamio again.',
    })
  }
}

/** Calls `use` with the path of a temporary keyring, which has this machine's keys of Debian and the pinned ones. */
export async function withDebianKeyring<T>(use: (keyring: string) => Promise<T>): Promise<T> {
  const keys = [await readFile(debianKeyring).catch(() => Buffer.alloc(0)), await readDebianKeys()]
  // Not in the cache or TMPDIR: apt's own user must read it, and Signed-By cannot name a path with spaces.
  const folder = await mkdtemp('/tmp/andamio-keys-')
  try {
    const keyring = join(folder, 'debian-archive-keyring.gpg')
    await writeFile(keyring, Buffer.concat(keys))
    await chmod(keyring, 0o644)
    await chmod(folder, 0o755)
    return await use(keyring)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
