import { readFile } from 'node:fs/promises'
import type { ExecEntry } from '../../engine/connection/exec-log.ts'
import { quote } from '../../engine/shell/quote.ts'
import { whyNotReadOnly } from '../../engine/shell/testing/read-only.ts'
import { udpProbeScript } from '../../lab/commands/doctor/network.ts'

/** This command only sends packets. */
const isKnock = (text: string): boolean => text.startsWith(`bash -c ${quote(udpProbeScript)} `)

/**
 * Returns the number of commands in a log of `--exec-log`, and those that may have changed something, judging by their
 * text.
 */
export async function readExecLog(file: string): Promise<{ commands: number; writes: string[] }> {
  const lines = (await readFile(file, 'utf8')).split('\n').filter(Boolean)
  const entries = lines.map(line => JSON.parse(line) as ExecEntry)
  const writes = entries.flatMap(({ host, purpose, why, script, text }) => {
    const reason = purpose === 'write' ? why : text && !isKnock(text) && whyNotReadOnly(text)
    return !reason ? [] : [`${host}: ${reason} (${script})`]
  })
  return { commands: entries.length, writes }
}
