import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { startupFailure } from './ssh-startup.ts'

suiteNeeds('linux')

test('ssh2 starts without a limit', async () => {
  expect(await startupFailure).toBeUndefined()
})

/** Fails as WebAssembly does under `ulimit -v`. With `createMac`, ssh2 would need no WebAssembly. */
const script = `process.getBuiltinModule('node:crypto').createMac = undefined
WebAssembly.instantiate = () => Promise.reject(new RangeError('WebAssembly.instantiate(): Out of memory'))
const { connectSsh } = await import(${JSON.stringify(new URL('./ssh.ts', import.meta.url).href)})
await connectSsh('h1', { address: '127.0.0.1', port: 1, jump: [] }).catch(({ failure }) => console.log(failure.code))`

test('a login names the limit of virtual memory, and the process does not crash', () => {
  const args = ['--input-type=module', '--eval', script]
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  expect({ status, stdout }).toEqual({ status: 0, stdout: 'address-space-limited\n' })
})
