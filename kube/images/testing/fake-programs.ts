import { beforeEach, vi } from 'vitest'
import { writeProgram } from '../../../engine/testing/files.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'

/**
 * Limits PATH to fake programs during this file's tests. Returns a function that creates one from a shell script, for
 * the current test.
 */
export function useFakePrograms(): (name: string, script: string) => void {
  const folder = useEmptyFolder()
  beforeEach(() => void vi.stubEnv('PATH', folder))
  return (name, script) => writeProgram(folder, name, script)
}
