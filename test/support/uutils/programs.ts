import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { say } from '../log.ts'

/** Version in Ubuntu 26.04. */
const version = '0.8.0'

/** Faster to build, and slower to run. */
const profile = {
  CARGO_PROFILE_RELEASE_LTO: 'off',
  CARGO_PROFILE_RELEASE_CODEGEN_UNITS: '16',
  CARGO_PROFILE_RELEASE_OPT_LEVEL: '1',
}

/**
 * Returns the path of the program that contains all basic commands. Builds it from crates.io if the cache does not have
 * it.
 */
export async function uutils(): Promise<string> {
  const folder = join(cacheFolder(), `uutils-${version}`)
  const program = join(folder, 'bin', 'coreutils')
  if (existsSync(program)) return program
  say(`building uutils coreutils ${version} from crates.io, for this run and all later ones`)
  const building = `${folder}.new`
  const args = ['install', 'coreutils', '--version', version, '--locked', '--features', 'unix', '--root', building]
  const env = { ...process.env, ...profile, CARGO_TARGET_DIR: join(building, 'target') }
  const cargo = spawn('cargo', args, { stdio: ['ignore', 'inherit', 'inherit'], env })
  const status = await new Promise((resolve, reject) => cargo.once('error', reject).once('exit', resolve))
  if (status !== 0) throw new Error(`cargo ended with status ${status}; it needs Rust 1.88 or newer`)
  await rm(join(building, 'target'), { recursive: true })
  await rename(building, folder)
  return program
}
