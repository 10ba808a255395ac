import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runForText } from '../process/testing/children.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { writeFolder } from '../testing/scratch.ts'
import type { SshEndpoint } from './connection.ts'
import { optionArguments, renderSshConfig } from './ssh-options.ts'

suiteNeeds('ssh')

const endpointWith = (key: string): SshEndpoint => ({
  address: '192.0.2.1',
  port: 22,
  user: 'root',
  identityFiles: [key],
  agent: false,
  knownHostsFile: '/known',
  jump: [],
})

test('a path in which ssh would expand a variable is refused', () => {
  const key = `/keys/$\{X}/id`
  expect(() => optionArguments(endpointWith(key))).toThrow(`ssh cannot use ${key}`)
})

test.each(['/my "lab" keys/id', '/12" disk/id', String.raw`/a\\b\"/id`])('ssh reads the path %s', async key => {
  const endpoint = endpointWith(key)
  const config = join(writeFolder({ config: renderSshConfig(new Map([['a', endpoint]]), 'lab') }), 'config')
  for (const args of [
    ['-F', config],
    ['-F', 'none', ...optionArguments(endpoint)],
  ])
    expect((await runForText('ssh', ['-G', ...args, 'a'])).stdout).toContain(`identityfile ${key}\n`)
})
