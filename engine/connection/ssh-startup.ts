// @ts-expect-error: ssh2's own modules have no types.
import ciphers from 'ssh2/lib/protocol/crypto.js'
import { type AndamioError, usageError } from '../errors.ts'

/**
 * Why ssh2 cannot connect in this process, if so. It compiles a cipher in WebAssembly while it is loaded, and nothing
 * of its own handles a failure. Node reserves 10 GiB of addresses for that, though it uses almost none of them.
 */
export const startupFailure: Promise<AndamioError | undefined> = (ciphers.init as Promise<void>).then(
  () => undefined,
  (error: Error) =>
    usageError({
      code: 'address-space-limited',
      message: 'The SSH library cannot start, because Node could not reserve virtual memory',
      cause: `\`ulimit -v\` is probably below 16000000 (${error.message.replace(/\. Build with .*/, '')})`,
      next: 'Run `export NODE_OPTIONS=--disable-wasm-trap-handler`, which needs no such reservation, then run the same command again.',
    }),
)
