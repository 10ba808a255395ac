import type { HostShell } from '../../engine/resource/host-shell.ts'

export interface Progress {
  /** Receives kubeadm's output. */
  readonly onStderrLine: (line: string) => void
  /** Text to show before the current step; undefined removes it. */
  besides(what: string | undefined): void
}

/** Reports the current step of a kubeadm run while it is waited for. */
export function reportProgress(on: HostShell, what: string, limitSeconds: number, first?: string): Progress {
  let [besides, step]: (string | undefined)[] = [first]
  const tell = (): void => on.waiting(what, limitSeconds, [besides, step].filter(Boolean).join('; ') || undefined)
  tell()
  return {
    onStderrLine(line) {
      const [now] = stepLine.exec(line) ?? []
      if (now === undefined) return
      step = now
      tell()
    },
    besides(other) {
      besides = other
      tell()
    },
  }
}

/** Matches `[certs] Generating "ca" certificate and key`; other lines are warnings and hints. */
const stepLine = /^\[[a-z-]+\] .*\S/
