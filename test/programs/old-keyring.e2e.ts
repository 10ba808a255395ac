/** Debian's archive is verified on a machine that has only Debian 11's keys, as Ubuntu 22.04 does. Needs root. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { prepareOldKeyring } from '../support/old-keyring.ts'

suiteNeeds('root', 'mmdebstrap')
const folder = useEmptyFolder()

/** Runs this code as a step of the mirror, in a cache whose path has a space. */
async function buildWithOldKeys(code: string) {
  const script = `import { buildStep } from './mirror/build-step.ts'
import { openSuite } from './mirror/debian-archive.ts'
import { bootstrapDebian } from './mirror/debian-image.ts'
import { buildOptions, stepOf } from './mirror/testing/fixtures.ts'
await buildStep(stepOf({ async build(work) { ${code} } }), buildOptions(process.argv[1]))`
  const node = [process.execPath, '--input-type=module', '--eval', script, join(folder, 'a cache')]
  return runForText('env', [...prepareOldKeyring(folder), ...node])
}

test.each(['trixie', 'stable-backports'])('apt reads the packages of %s', async suite => {
  const result = await buildWithOldKeys(`console.log(await (await openSuite(work, '${suite}')).search('^golang-go$'))`)
  expect(result).toMatchObject({ exit: 0, stderr: '', stdout: expect.stringContaining('golang-go') })
})

test('mmdebstrap reads those of bookworm, with its updates', async () => {
  const bootstrap = { release: 'bookworm', options: ['--dry-run', '--variant=essential'], into: '/dev/null' }
  expect(await buildWithOldKeys(`await bootstrapDebian(${JSON.stringify(bootstrap)}, work)`)).toMatchObject({
    exit: 0,
    stderr: '',
  })
})
