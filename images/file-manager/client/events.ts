import type { Problem } from './problem.ts'

/** Events of the client, shown as text for people or as one JSON object per line for programs. */

export type Direction = 'upload' | 'download'

export interface ListedFile {
  readonly name: string
  /** Bytes; undefined for a folder. */
  readonly size: number | undefined
  /** Milliseconds. */
  readonly modified: number
}

/** `same`: an identical file already existed. */
export type Done = 'done' | 'same'

export type ClientEvent =
  | { readonly type: 'connected'; readonly node: string; readonly server: string; readonly plainText: boolean }
  | { readonly type: 'lost'; readonly server: string; readonly why: string }
  | { readonly type: 'listed'; readonly where: 'here' | 'remote'; readonly files: readonly ListedFile[] }
  | { readonly type: 'transfers.begin'; readonly direction: Direction; readonly files: number }
  | {
      readonly type: 'transfer.end'
      readonly direction: Direction
      readonly name: string
      readonly outcome: Done
      readonly size: number
      readonly sha256: string
      readonly seconds: number
      /** Bytes from an earlier attempt. */
      readonly resumed: number
    }
  | {
      readonly type: 'transfer.end'
      readonly direction: Direction
      readonly name: string
      readonly outcome: 'failed'
      readonly problem: Problem
      readonly place?: string | undefined
    }
  | { readonly type: 'transfers.end'; readonly tally: TransferStats }
  | { readonly type: 'problem'; readonly problem: Problem; readonly place?: string | undefined }
  | { readonly type: 'note'; readonly text: string }

/** Progress of the transfers of one command. */
export interface TransferStats {
  readonly direction: Direction
  readonly files: number
  /** Start time, from `performance.now()`. */
  readonly began: number
  /** Number of files: transferred, already identical, failed, and not tried. */
  done: number
  same: number
  failed: number
  untried: number
  /** Bytes moved by this command, and the expected total, as far as sizes are known. */
  moved: number
  expected: number
  /** Bytes from earlier attempts: part of the expected total, but not of the rate. */
  resumed: number
  /** The file that was started last. */
  name: string
}

export interface Reporter {
  emit(event: ClientEvent): void
  /** Shows `tally` as it changes, until the returned function is called. */
  watch(tally: TransferStats): () => void
  /** Asks the user; undefined without a terminal. */
  ask?(question: string, signal: AbortSignal): Promise<string>
}
