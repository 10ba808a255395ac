/** What local steps and `fetchFile` have written on this machine; in check mode, what they would have written. */
export class LocalFiles {
  /** The host and path from which each file is fetched. */
  readonly fetchedFrom = new Map<string, string>()
  /** For each local step since the last play: takes what its result has become for its own work. */
  acceptLocalResults: (() => Promise<void>)[] = []
  /** In check mode: the last local step that would have run. */
  skippedLocal: string | undefined
  /** In check mode: whether a `fetchFile` may have changed its copy, and in which play. */
  skippedFetch: 'this play' | 'earlier play' | undefined

  /** In check mode: what would have written files that a role may read. Saved plans contain this text. */
  get skippedWriter(): string | undefined {
    if (this.skippedLocal) return `the local step ${this.skippedLocal}`
    return this.skippedFetch === 'earlier play' ? 'an earlier fetchFile' : undefined
  }
}
