import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { bundleOf, load, scriptName } from './bundle.mjs'

test('the bundle of the AWS SDK has the commands that a lab sends, and not the others', {
  timeout: 120_000,
}, async () => {
  const cache = writeFolder()
  vi.stubEnv('XDG_CACHE_HOME', cache)
  const entry = 'providers/ec2/sdk.ts'
  const alias = { '@aws-sdk/client-ec2': '@aws-sdk/client-ec2/dist-es/index.js' }
  const folder = (await bundleOf({ name: 'aws-sdk', entries: [entry], alias })) ?? ''
  expect(await load(folder, entry)).toHaveProperty('RunInstancesCommand')
  expect(readFileSync(join(folder, scriptName), 'utf8').includes('CreateTransitGatewayCommand')).toBe(false)
})
