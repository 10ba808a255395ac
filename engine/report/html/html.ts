import { readFile } from 'node:fs/promises'
import type { Event, Reporter } from '../events.ts'
import { writeReport } from '../file.ts'
import { sanitize } from '../text.ts'
import { pageOf } from './page.ts'

/**
 * Writes one self-contained page: verdict, failures, timeline, critical path, changes. It has no JavaScript and
 * loads no other files.
 */
export function htmlReporter({ file }: { readonly file: string }): Reporter {
  const events: Event[] = []
  return {
    on(event: Event): void {
      // Intermediate progress is not on the page, and would take most of its memory.
      if (event.type !== 'wait' && (event.type !== 'progress' || event.ended)) events.push(event)
    },
    async close(): Promise<void> {
      await writeReport(file, await renderPage(events))
    },
  }
}

export async function renderPage(events: readonly Event[]): Promise<string> {
  const [{ Eta }, template, css] = await Promise.all([import('eta'), read('page.eta'), read('page.css')])
  const eta = new Eta({ autoEscape: true, varName: 'page' })
  return eta.renderString(template, { ...pageOf(events.map(sanitize)), css })
}

const read = (name: string) => readFile(new URL(name, import.meta.url), 'utf8')
