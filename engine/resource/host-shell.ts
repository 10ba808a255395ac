import type { Writable } from 'node:stream'
import type { UploadFile } from '../connection/connection.ts'

export type RunOptions = {
  /** Name of the command in errors and waits: `apt-get install kubeadm`. */
  readonly what: string
  /** Default 120. */
  readonly timeoutSeconds?: number
  /** Called with every complete line of stderr as it arrives, to show progress. */
  readonly onStderrLine?: (line: string) => void
} & (
  | {
      /**
       * Input of the script. Secrets reach a host only through `stdin` or a file. A function is called for a new stream
       * on each attempt to take the host's lock.
       */
      readonly stdin?: string | Uint8Array | (() => AsyncIterable<Uint8Array>)
      /** Receives the output, which `run` then does not return. The stream is left open. */
      readonly stdout?: Writable
      readonly file?: never
    }
  | {
      /** Written as by `upload` before the script starts; a small file takes no extra round trip. */
      readonly file?: UploadFile
      readonly stdin?: never
      readonly stdout?: never
    }
)

/**
 * Runs commands and writes files on one host. Scripts run as root under `set -eu`, one at a time per host: a lock makes
 * a new run wait for the commands of a killed run. The lock is released when the script ends, even if it has started a
 * daemon.
 */
export interface HostShell {
  readonly host: string
  /** Aborted when the run is interrupted: waits end then, a running command does not. */
  readonly signal: AbortSignal
  /**
   * Returns the script's stdout. Throws `command-failed` with the end of its stderr, or `upload-failed` if its file
   * could not be written; then the script has not started.
   */
  run(script: string, options: RunOptions): Promise<string>
  /** Atomic: temporary file beside the destination, checksum, owner, mode, fsync, rename. */
  upload(file: UploadFile): Promise<void>
  /** Reports what is being waited for, the time limit, and the current state. */
  waiting(what: string, limitSeconds: number, detail?: string): void
}
