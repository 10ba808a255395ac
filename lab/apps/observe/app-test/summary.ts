/** What the end of a command says about the apps' tests: what has passed, and what was not tried. */
import { basename } from 'node:path'
import type { Run } from '../../../../engine/play/run/run.ts'
import { counted, truncateList } from '../../../../engine/report/text.ts'
import type { Verdict } from '../../../../kube/manifest/judge/verdict.ts'
import { objectsOf } from '../../../inventory/lab-apps.ts'
import { formatScalar } from '../../read/entry-yaml.ts'
import { draftTest } from '../../read/test-field.ts'

/** Below the apps' addresses. */
const rank = 4

export function summarizeTests(run: Run, verdicts: readonly Verdict[]): void {
  const { ending, lab } = run
  const working = verdicts.filter(({ state }) => state === 'works')
  for (const { app, test } of working) {
    if (!test) continue
    const { passed, leftOut } = test
    const omission = leftOut.length > 0 ? `; left out, to change no data: ${truncateList(leftOut, 3).join(', ')}` : ''
    ending.summarize(`test ${app}`, `${counted(passed.length, 'check')} passed${omission}`, rank)
  }
  const leftOut = working.flatMap(({ test }) => test?.leftOut ?? [])
  if (leftOut.length > 0) ending.qualify(`${counted(leftOut.length, 'check')} that may change data did not run`)

  const untested = working.flatMap(({ app }) => {
    const line = lab.apps?.[app]?.test === undefined ? draftTest(objectsOf(run, app)) : undefined
    return line === undefined ? [] : { app, line }
  })
  const [first] = untested
  if (!first) return
  const names = truncateList(
    untested.map(({ app }) => app),
    3,
  ).join(', ')
  const [does, has] = untested.length === 1 ? ['does its', 'has'] : ['do their', 'have']
  // An entry that is only a folder may be in its short form, which takes no further line.
  const { folder, ...others } = lab.apps?.[first.app] ?? {}
  const [where, line] =
    folder !== undefined && Object.keys(others).length === 0
      ? ['Write', `${first.app}: { folder: ${formatScalar(folder)}, ${first.line} }`]
      : [`Add to ${first.app}`, first.line]
  ending.summarize('not tried', `whether ${names} ${does} job. ${where} in ${basename(lab.file)}:\n${line}`, rank + 1)
  ending.qualify(`${names} ${has} no test`)
}
