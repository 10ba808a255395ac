import type { Progress } from '../../engine/report/events.ts'
import type { BuildOptions } from '../build-step.ts'
import type { MirrorStep } from '../step.ts'

/** For tests: a step without needs, with these fields changed. */
export const stepOf = (differing: Partial<MirrorStep>): MirrorStep => ({
  name: 'sample',
  summary: 'A sample',
  needs: [],
  debianPackages: [],
  coldSeconds: 1,
  inputs: async () => ['1'],
  build: async () => {},
  ...differing,
})

/** For tests: options that collect progress events. */
export function buildOptions(cacheFolder: string): BuildOptions & { readonly events: Omit<Progress, 'at'>[] } {
  const events: Omit<Progress, 'at'>[] = []
  return {
    cacheFolder,
    events,
    signal: new AbortController().signal,
    emit: event => {
      if (event.type === 'progress') events.push(event)
    },
  }
}
