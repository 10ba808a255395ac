import { expect, test, vi } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { nodeSettings, type Tool, toolsInstalled } from './tools.ts'

const root = usePrivateRoot()

const tool = (name: string, script: string): Tool => ({
  name,
  isInstalled: `[ -e /srv/${name} ]`,
  install: on => on.run(script, { what: name }),
})

test('a tool that fails is named once and stops no other; a removed one comes back', async () => {
  const onSkipped = vi.fn()
  const tools = toolsInstalled([tool('a', 'echo offline >&2; exit 1'), tool('b', 'touch /srv/b')], onSkipped)
  expect(await runAsPredicted(root(), tools)).toMatchObject([{ after: 'a, b' }])
  await root().sh('rm /srv/b')
  expect(await runAsPredicted(root(), tools)).toMatchObject([{ after: 'b' }])
  expect(onSkipped.mock.calls).toEqual([['a', 'offline']])
})

test("the user's own settings stay", async () => {
  await root().sh('echo mine >/etc/crictl.yaml')
  await runAsPredicted(root(), toolsInstalled([nodeSettings], vi.fn()))
  expect(await root().sh('cat /etc/crictl.yaml /usr/local/share/bash-completion/completions/kubectl')).toBe(
    'mine\nsource <(kubectl completion bash)',
  )
})
