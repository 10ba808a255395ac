import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { HostCount, Outcome } from '../../engine/report/events.ts'
import { hostLineOf } from '../../engine/report/host-lines.ts'
import { styleOf } from '../../engine/report/layout.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { eventsOf } from '../testing/events-of.ts'
import { runInProcess } from '../testing/in-process.ts'
import { writeUniqueInventory } from '../testing/own-inventory.ts'

const guide = readFileSync(new URL('../../docs/reference/output.md', import.meta.url), 'utf8')
const [, words = '', plays = ''] = guide.split(/^## .*$/m)
/** Returns the first cells of a table, without its head. */
const cells = (table: string) => [...table.matchAll(/^\| ([^|]*\S) \|/gm)].map(([, cell = '']) => cell)

/** Everything that a run can count; the type check finds missing entries. */
const counted = {
  ok: true,
  assumed: true,
  ignored: true,
  changed: true,
  'would-change': true,
  unknown: true,
  failed: true,
  unreachable: true,
} satisfies Record<Outcome | keyof HostCount, true>

it('explains each word that can begin a line of a resource, and each column of the recap', () => {
  const style = styleOf(process.stdout, false)
  const at = {
    at: '2026-01-01T00:00:00Z',
    play: 'p',
    host: 'h',
    role: 'r',
    kind: 'k',
    id: 'i',
    seconds: 0,
    changes: [],
  }
  for (const outcome of Object.keys(counted) as (keyof typeof counted)[]) {
    const word =
      outcome === 'unreachable' || outcome === 'ignored'
        ? outcome
        : hostLineOf({ type: 'resource.end', ...at, outcome }, style, { verbose: true })?.word
    expect(cells(words).flatMap(cell => cell.split(', '))).toContain(`\`${word}\``)
  }
})

it('explains each play of `up`, in order', async () => {
  const home = writeFolder()
  const env = { XDG_STATE_HOME: join(home, 'state'), XDG_CACHE_HOME: join(home, 'cache') }
  const { stdout } = await runInProcess(
    'up',
    ['--check', '--json', '--inventory', (await writeUniqueInventory()).file],
    env,
  )
  const events = eventsOf(stdout)
  const played = events.flatMap(event => (event.type === 'play.start' ? [event.play] : []))
  // This title appears only for a lab with a file manager.
  const explained = cells(plays).filter(title => title !== 'Make credentials' || played.includes(title))
  expect(explained).toEqual(played)
})
