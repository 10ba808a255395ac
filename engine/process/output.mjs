// @ts-check
// Plain JavaScript, because `--help` is written before TypeScript is loaded.

let watched = false

/**
 * Handles write errors of stdout and stderr for the whole program. Ignores EPIPE: the reader closed the pipe on
 * purpose, as `head` does. Any other error, such as a full disk, loses output: it is reported on stderr, and a
 * successful exit status becomes 70.
 */
export function watchOutput() {
  if (watched) return
  watched = true
  let lost = false
  for (const name of /** @type {const} */ (['stdout', 'stderr']))
    process[name].on('error', (/** @type {NodeJS.ErrnoException} */ error) => {
      if (error.code === 'EPIPE' || lost) return
      lost = true
      process.on('exit', status => {
        if (successes.includes(status)) process.exitCode = 70
      })
      process.stderr.write(`Cannot write to ${name}, so output is missing: ${error.message}\n`)
    })
}

/** Statuses that become 70 if output is lost: success, found changes or unknowns, and an interrupt. */
const successes = [0, 2, 3, 130]
