/** A laptop without a network, compilers or image builders. */
import assert from 'node:assert'
import { existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { sh } from '../../engine/shell/sh.ts'
import type { TestLab } from './lab.ts'

const buildTools =
  /^(.*-)?(go|gcc|g\+\+|cc|c\+\+|clang|ld|make|buildah|podman|docker|mmdebstrap|micromamba|apt-get)(-[\d.]+)?$/

/** Fills a new folder with this machine's programs, without those that build or install. */
export function linkProgramsWithoutCompilers(folder: string): void {
  const programs = new Map([['node', process.execPath]])
  for (const from of ['/usr/bin', '/usr/sbin'])
    for (const name of readdirSync(from)) if (!programs.has(name)) programs.set(name, join(from, name))
  mkdirSync(folder)
  for (const [name, path] of programs) if (!buildTools.test(name)) symlinkSync(path, join(folder, name))
}

/**
 * Returns the prefix of a command of the lab's owner that has only those programs, and can resolve no name. Root's
 * network namespaces still reach this machine, because their folder stays a shared mount.
 */
export function prepareOffline(lab: TestLab): readonly string[] {
  const [programs, resolver] = [join(lab.folder, 'bin'), join(lab.folder, 'resolv.conf')]
  if (!existsSync(programs)) linkProgramsWithoutCompilers(programs)
  // This machine has no DNS server. With a loopback address, the hosts would get public ones.
  const own = Object.values(networkInterfaces())
    .flat()
    .find(each => each?.family === 'IPv4' && !each.internal)
  assert(own, 'this machine has an IPv4 address')
  writeFileSync(resolver, `nameserver ${own.address}\n`)
  const script = sh`mount --make-slave "$(findmnt -no TARGET -T /etc/resolv.conf)"
mount --bind ${resolver} /etc/resolv.conf; exec "$@"`
  return [
    'unshare',
    '--mount',
    '--propagation=unchanged',
    'sh',
    '-euc',
    script,
    'sh',
    ...lab.within,
    `PATH=${programs}`,
  ]
}
