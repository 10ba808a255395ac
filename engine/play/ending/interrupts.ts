import { onInterrupt } from '../../process/signals.ts'
import type { Emit } from '../../report/events.ts'

/** Further reasons to end a run as an interrupt does. */
export interface InterruptSources {
  /** Aborted on EPIPE: the reader of stdout has closed it. */
  readonly stdoutClosed?: AbortSignal
  /** Aborted, with a text for the user, when the run's files have changed. */
  readonly filesChanged?: AbortSignal | undefined
}

export interface Interrupts {
  /** Aborted by the first interrupt. */
  readonly signal: AbortSignal
  /** Ends the run as an interrupt does. */
  abort(): void
  /** Restores the default handling of interrupts. */
  end(): void
}

/**
 * On the first interrupt, each host finishes its current resource and no other is started; the second ends the process
 * at once. `stdoutClosed`, aborted when stdout is closed, acts like a first interrupt.
 */
export function listenForInterrupts(
  emit: Emit,
  exitNow: () => void,
  { stdoutClosed, filesChanged }: InterruptSources,
): Interrupts {
  const controller = new AbortController()
  const interrupt = (text: string): void => {
    if (controller.signal.aborted) return
    emit({ type: 'notice', level: 'warning', text })
    controller.abort()
  }
  const onSignal = (): void =>
    controller.signal.aborted
      ? exitNow()
      : interrupt('Interrupted: finishing what is under way. Interrupt again to exit at once.')
  const onStdoutClosed = (): void => interrupt('stdout was closed: finishing what is under way, as after an interrupt.')
  const stopListening = onInterrupt(onSignal)
  if (stdoutClosed?.aborted) onStdoutClosed()
  else stdoutClosed?.addEventListener('abort', onStdoutClosed)
  if (filesChanged?.aborted) interrupt(filesChanged.reason)
  else filesChanged?.addEventListener('abort', () => interrupt(filesChanged.reason))
  return {
    signal: controller.signal,
    abort: () => controller.abort(),
    end() {
      stopListening()
      stdoutClosed?.removeEventListener('abort', onStdoutClosed)
    },
  }
}
