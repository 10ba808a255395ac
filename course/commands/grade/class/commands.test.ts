import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { writeFiles } from '../../../../engine/testing/files.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { createEnvironments } from './commands.ts'

test("`init` of a submission finds Compose among the teacher's Docker plugins", () => {
  const folder = writeFolder()
  writeFiles(folder, { 'docker/cli-plugins/docker-compose': '' })
  vi.stubEnv('DOCKER_CONFIG', join(folder, 'docker'))
  const { DOCKER_CONFIG = '' } = createEnvironments(join(folder, 'home')).init
  expect(DOCKER_CONFIG).toBe(join(folder, 'home'))
  expect(readdirSync(join(DOCKER_CONFIG, 'cli-plugins'))).toEqual(['docker-compose'])
})
