import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bundleOf, load, scriptName } from './bundle.mjs'

test('the bundle of the AWS SDK has the commands that a lab sends, and not the others', {
  timeout: 120_000,
}, async () => {
  const cache = mkdtempSync(join(tmpdir(), 'andamio-bundle-'))
  vi.stubEnv('XDG_CACHE_HOME', cache)
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(cache, { recursive: true })
  })
  const entry = 'engine/provider/ec2/sdk.ts'
  const alias = { '@aws-sdk/client-ec2': '@aws-sdk/client-ec2/dist-es/index.js' }
  const folder = (await bundleOf({ name: 'aws-sdk', entries: [entry], alias })) ?? ''
  expect(await load(folder, entry)).toHaveProperty('RunInstancesCommand')
  expect(readFileSync(join(folder, scriptName), 'utf8').includes('CreateTransitGatewayCommand')).toBe(false)
})
