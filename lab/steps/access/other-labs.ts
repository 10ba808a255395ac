import { existsSync } from 'node:fs'
import { labKey } from '../../../engine/inventory/lab.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { describeLab, listLabs } from '../../identity/record.ts'
import { envCommand, portableName } from '../../inventory/selected-inventory.ts'

const maxLabs = 3

/** Adds to the advice for a lab that does not run: the user may have meant another one. */
export function withOtherLabs({ lab, hosts: { found } }: Pick<Run, 'lab' | 'hosts'>, advice: string): string {
  if ([...found.values()].some(({ is }) => is === 'running')) return advice
  const others = listLabs().flatMap(other => {
    if (other.key === labKey(lab) || !other.inventory || !existsSync(other.inventory)) return []
    const select = envCommand({ asked: { inventory: portableName(other.inventory) } })
    return `If you meant your lab ${describeLab(other)}: ${select}`
  })
  return [advice, ...others.slice(0, maxLabs)].join('\n')
}
