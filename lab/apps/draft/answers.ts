import type { Install } from './helm-installs.ts'

/** What the user has decided, or what `init` has decided in the absence of a terminal. Paths are absolute. */
export type Answer =
  | { readonly is: 'install'; readonly chart: string; readonly install: Install }
  | { readonly is: 'namespace'; readonly app: string; readonly namespace: string }
  /** `has` names the object for which the file is added. */
  | { readonly is: 'add'; readonly app: string; readonly file: string; readonly has: string }
  | { readonly is: 'omit'; readonly app: string; readonly patterns: readonly string[] }
  | { readonly is: 'build'; readonly image: string; readonly dockerfile: string }
  | { readonly is: 'pull'; readonly key: string }
  /** For a service of a Compose file. */
  | { readonly is: 'service'; readonly service: string; readonly runs: 'always' | 'once' | 'never' }

export const answersOf = <Is extends Answer['is']>(answers: readonly Answer[], is: Is) =>
  answers.filter((answer): answer is Extract<Answer, { is: Is }> => answer.is === is)
