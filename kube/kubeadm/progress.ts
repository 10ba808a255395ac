import type { HostShell } from '../../engine/resource/host-shell.ts'

export interface Progress {
  /** Receives kubeadm's output. */
  readonly onStderrLine: (line: string) => void
  /** Text to show before the current step; undefined removes it. */
  setPrefix(what: string | undefined): void
}

/** Reports the current step of a running kubeadm command. */
export function reportProgress(on: HostShell, what: string, limitSeconds: number, initialPrefix?: string): Progress {
  let [prefix, step]: (string | undefined)[] = [initialPrefix]
  const report = (): void => on.waiting(what, limitSeconds, [prefix, step].filter(Boolean).join('; ') || undefined)
  report()
  return {
    onStderrLine(line) {
      const [match] = stepLine.exec(line) ?? []
      if (match === undefined) return
      step = match
      report()
    },
    setPrefix(text) {
      prefix = text
      report()
    },
  }
}

/** Matches `[certs] Generating "ca" certificate and key`; other lines are warnings and hints. */
const stepLine = /^\[[a-z-]+\] .*\S/
