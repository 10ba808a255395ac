import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'

const cwd = fileURLToPath(new URL('../..', import.meta.url))

function runAs(version: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const preload = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`
  return runForText(process.execPath, [`--import=data:text/javascript,${preload}`, ...args], { cwd, env })
}

test.each([
  ['the command', ['playbooks/lib/cli.mjs', 'up', '--help']],
  ['a playbook under zx', ['node_modules/zx/build/cli.js', 'playbooks/up.mjs', '--help']],
  ['a command without a lab', ['playbooks/lib/cli.mjs', 'list']],
  ['the package', ['--eval', "import('andamio')"]],
  ["the file manager's client", ['images/file-manager/client/clienteFileManager.mjs', '--help']],
])('%s refuses Node 18 with one message', async (_, args) => {
  const { exit, stdout, stderr } = await runAs('18.19.1', args)
  expect([exit, stdout]).toEqual([64, ''])
  expect(stderr).toMatch(
    /^error +andamio needs Node 26 or newer, and this is Node 18\.19\.1\nplace .*\nnext .*nvm.*\n$/,
  )
})

test.each([
  ['20.20.0', 64],
  ['24.16.0', 64],
  ['26.0.0', 0],
  ['27.1.0', 0],
])('with Node %s, the exit status is %i', async (version, exit) => {
  expect(await runAs(version, ['playbooks/lib/cli.mjs', '--version'])).toMatchObject({ exit })
})

test('under sudo, it tells how to keep the PATH', async () => {
  const { stderr } = await runAs('18.19.1', ['playbooks/lib/cli.mjs'], { SUDO_USER: 'ana' })
  expect(stderr).toContain('sudo env "PATH=$PATH"')
})
