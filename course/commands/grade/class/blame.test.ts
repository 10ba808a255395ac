import { join } from 'node:path'
import { expect, test } from 'vitest'
import { type App, readApps } from '../../../../lab/apps/read/app.ts'
import { pod, writeProject } from '../../../../lab/apps/testing/project.ts'
import { blameFailure } from './blame.ts'

test.each([
  ['server.js', 'rejected'],
  ['node_modules', 'unknown'],
])('a submission that lacks the copied %s is %s, whatever the message says', async (source, blame) => {
  const root = writeProject({ 'a.yaml': pod('shop'), Dockerfile: `FROM scratch\nCOPY ${source} /app/\n` })
  const lab = { apps: { shop: { folder: '.' } }, file: join(root, 'lab.yaml'), groups: new Map() }
  const [{ mistakes }] = (await readApps(lab)) as [App]
  const reworded = mistakes.map(mistake => ({ ...mistake, message: '', next: '', place: join(root, 'Dockerfile') }))
  expect(reworded.map(mistake => blameFailure(mistake, root, ['shop']))).toEqual([blame])
})
