import type { Reach } from '../../resource/probe.ts'

const unexpected = (): Promise<never> => Promise.reject(new Error('this test has only one target'))

/** The part of a `Reach` that only targets spanning several hosts use. */
export const noOtherTargets: Pick<Reach, 'shellOn' | 'api' | 'consent'> = {
  shellOn: unexpected,
  api: unexpected,
  consent: unexpected,
}
