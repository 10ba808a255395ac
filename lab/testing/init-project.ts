/** Runs `init` on a new project, whose entry a test can then plan. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, vi } from 'vitest'
import { parse } from 'yaml'
import { useEmptyCache } from '../../kube/manifest/read/testing/folder.ts'
import type { Files } from '../apps/testing/project.ts'
import { callCommand } from './in-process.ts'
import { writeLabProject } from './plan-project.ts'

export function useInit(): void {
  vi.setConfig({ testTimeout: 60_000 })

  beforeEach(() => {
    vi.stubEnv('XDG_STATE_HOME', join(useEmptyCache(), 'state'))
    vi.spyOn(console, 'log').mockReturnValue()
    vi.spyOn(console, 'error').mockReturnValue()
  })
}

export async function init(files: Files, ...flags: readonly string[]) {
  const { folder, up } = writeLabProject(files)
  const file = join(folder, 'andamio.yaml')
  expect(await callCommand('init', [folder, '--from', 'single', '--out', file, ...flags])).toBe(0)
  const text = readFileSync(file, 'utf8')
  const [entry = {}] = Object.values<Record<string, unknown>>(parse(text).apps)
  return { folder, text, entry, up, warnings: vi.mocked(console.error).mock.calls.join('\n') }
}
