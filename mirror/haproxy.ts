// Debian's HAProxy, which a lab needs once it grows to several control planes, perhaps without internet.
import { copyFile, readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { type DebianRelease, debianReleases } from '../engine/provider/apt-sources.ts'
import { openSuite } from './debian-archive.ts'
import { partFolder } from './lab-parts.ts'
import type { MirrorStep } from './step.ts'

const stepFor = (release: DebianRelease): MirrorStep => ({
  name: `haproxy-${release}`,
  summary: `HAProxy of Debian ${debianReleases[release]}, with its dependencies`,
  needs: [],
  debianPackages: [],
  fromDebian: true,
  coldSeconds: 3,
  inputs: async () => ['revision 1'],
  async build(work) {
    const suite = await openSuite(work, release)
    for (const file of await suite.fetch(['haproxy'], { withDependencies: true }))
      await copyFile(file, join(work.out, basename(file)))
  },
})

export const haproxySteps: Readonly<Record<DebianRelease, MirrorStep>> = {
  bookworm: stepFor('bookworm'),
  trixie: stepFor('trixie'),
}

/** The .deb files for a release; none if the mirror was built without them. */
export async function listHaproxyPackages(
  cacheFolder: string,
  stateFolder: string,
  codename: string,
): Promise<readonly string[]> {
  if (!(codename in haproxySteps)) return []
  const folder = await partFolder(cacheFolder, stateFolder, haproxySteps[codename as DebianRelease])
  const names = await readdir(folder).catch(() => [])
  return names.filter(name => name.endsWith('.deb')).map(name => join(folder, name))
}
