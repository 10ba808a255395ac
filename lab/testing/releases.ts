// The compatibility fixtures, which `npm run release` writes.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = fileURLToPath(new URL('../../playbooks/fixtures/releases', import.meta.url))

export const fixtureOf = (release: string, name: string): string => join(folder, release, name)

export const listReleasesWith = (name: string): readonly string[] =>
  readdirSync(folder).filter(release => existsSync(fixtureOf(release, name)))

/** Oldest first. Each backup has a file that names its chapter. */
export const listBackups = (): readonly { release: string; chapter: number; kubernetesVersion: string }[] =>
  listReleasesWith('backup.tar.age')
    .map(release => ({ release, ...JSON.parse(readFileSync(fixtureOf(release, 'backup.json'), 'utf8')) }))
    .sort((one, other) => one.chapter - other.chapter)
