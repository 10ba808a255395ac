// The report of a smoke test, in Markdown, to be shared.
import { readFileSync } from 'node:fs'
import { homedir, release } from 'node:os'
import { basename } from 'node:path'
import { duration, oneLine } from '../../../engine/report/text.ts'
import type { ScratchInventory } from './scratch-inventory.ts'
import { listChanged, type StageResult } from './stages.ts'

export function formatReport({ lab, provider }: ScratchInventory, results: readonly StageResult[]): string {
  const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'))
  const system = `${process.platform}/${process.arch} ${release()}`
  const problems = results.flatMap(({ name, problems }) => problems.map(text => `- ${name}: ${anonymize(text)}`))
  return [
    `# Smoke test of the provider ${provider}: ${summarize(results)}`,
    `Lab ${lab}, ${new Date().toISOString().slice(0, 10)}; andamio ${version}, Node ${process.versions.node}, ${system}.`,
    '',
    '| stage | result | exit | time | changes |',
    '|---|---|---|---|---|',
    ...results.map(formatRow),
    '',
    ...(problems.length > 0 ? [...problems, ''] : []),
    ...describeArchive(results),
    describeRemoval(results),
    '',
  ].join('\n')
}

function summarize(results: readonly StageResult[]): string {
  const verdicts = results.map(({ verdict }) => verdict)
  if (verdicts.includes('failed')) return 'failed'
  return verdicts.includes('interrupted') || verdicts.includes('not run') ? 'interrupted' : 'passed'
}

function formatRow({ name, verdict, run }: StageResult): string {
  const end = run?.events.find(event => event.type === 'run.end')
  return `| ${[name, verdict, run?.exit, end && duration(end.seconds), run && listChanged(run).length].join(' | ')} |`
}

function describeArchive(results: readonly StageResult[]): readonly string[] {
  const events = results.find(({ name }) => name === 'diagnose')?.run?.events ?? []
  const path = events.flatMap(event => (event.type === 'notice' && event.path) || []).at(-1)
  return path ? [`The hosts' logs are in ${basename(path)}. Review it before sharing.`] : []
}

function describeRemoval(results: readonly StageResult[]): string {
  const down = results.find(({ name }) => name === 'down')
  if (!down) return 'Nothing was created.'
  return down.verdict === 'passed' ? 'The lab was removed.' : '**The lab was not removed.**'
}

/** Events have no secrets, but they say who ran the test, and from where. */
const anonymize = (text: string): string =>
  oneLine(text)
    .replaceAll(`${homedir()}/`, '~/')
    .replace(/arn:aws[\w-]*:(iam|sts)::\S+/g, '<identity>')
    .replace(/(Encoded authorization failure message:) \S+/g, '$1 <omitted>')
    .replace(/\b\d{12}\b/g, '<account>')
    .replace(/\b\d{1,3}(\.\d{1,3}){3}\b/g, '<address>')
