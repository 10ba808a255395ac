import { expect, test, vi } from 'vitest'
import { programsFolder } from '../engine/inventory/called-as.mjs'
import { leaveTerminalLab, terminalLayout } from './terminal.ts'

const { folder, kubeconfig } = terminalLayout('/state/andamio-env/lab.local')

test.each([
  ['none', kubeconfig, undefined, undefined],
  ['the one before env', kubeconfig, 'own.conf', 'own.conf'],
  ['one that was added since', `${kubeconfig}:ana.conf`, undefined, 'ana.conf'],
])("a process that leaves the terminal's lab has the user's KUBECONFIG: %s", (_, current, saved, expected) => {
  vi.stubEnv('KUBECONFIG', expected)
  const before = { ...process.env }
  vi.stubEnv('PATH', `${programsFolder}:${before.PATH}`).stubEnv('ANDAMIO_INVENTORY', 'local')
  vi.stubEnv('ANDAMIO_ENV', folder).stubEnv('KUBECONFIG', current).stubEnv('ANDAMIO_ENV_OWN_KUBECONFIG', saved)
  leaveTerminalLab()
  expect({ ...process.env }).toEqual(before)
})
