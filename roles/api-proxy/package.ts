import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { aptGet, repairDpkg } from '../../engine/resources/apt-get.ts'
import { type AptPackagesOptions, aptPackages } from '../../engine/resources/apt-packages.ts'
import { putFile, rootFile } from '../../engine/resources/file-part.ts'
import { sh } from '../../engine/shell/sh.ts'
import { sourceOf } from '../../kube/source.ts'

/** The package haproxy: from the mirror if it has one that fits the host, else from the host's repositories. */
export function haproxyPackage(view: RoleView, options?: AptPackagesOptions): ReturnType<typeof aptPackages> {
  const fromApt = aptPackages(['haproxy'], options)
  if (view.lab.source !== 'mirror') return fromApt
  return {
    ...fromApt,
    async apply(on, ...rest) {
      const files = (await sourceOf(view).value?.listHaproxyPackages?.(on.facts.os.codename)) ?? []
      if (!(await installFiles(on, files))) await fromApt.apply(on, ...rest)
    },
  }
}

const folder = '/var/cache/andamio/haproxy'

/** Installs those of these packages that the host lacks. Returns false if there are none, or apt refuses them. */
async function installFiles(on: HostWriter, files: readonly string[]): Promise<boolean> {
  if (files.length === 0) return false
  await repairDpkg(on)
  const script = `mkdir -p ${folder}; dpkg-query -Wf '\${db:Status-Status} \${Package}\\n'`
  const states = (await on.run(script, { what: 'list the installed packages' })).split('\n')
  const missing = files.filter(file => !states.includes(`installed ${basename(file).split('_')[0]}`))
  const pathOf = (file: string): string => `${folder}/${basename(file).split('_')[0]}.deb`
  for (const file of missing) await putFile(on, rootFile(pathOf(file), await readFile(file)))
  // Disable the repositories, or apt would download the same version from them.
  const offline = ['-o', 'Dir::Etc::sourcelist=/dev/null', '-o', 'Dir::Etc::sourceparts=-']
  const args = ['install', '--no-install-recommends', '--no-remove', ...offline, '--', ...missing.map(pathOf)]
  const { code } = await aptGet(on, args, 'install haproxy from the mirror')
  await on.run(sh`rm -r ${folder}`, { what: 'remove the uploaded packages' })
  return code === 0
}
