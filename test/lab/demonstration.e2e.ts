/**
 * The README's first command as an ordinary user, and then the file manager's demonstration, typed in a terminal as its
 * page has it. Needs root and tmux.
 */
import { afterAll, beforeAll, expect } from 'vitest'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { readDemonstration, typePart } from '../support/file-manager-lab/demonstration.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'
import { openTerminal, type Terminal } from '../support/terminal.ts'

const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'student')
let terminal: Terminal

beforeAll(async () => {
  terminal = await openTerminal(user.within)
})
afterAll(async () => {
  await terminal.close()
  if (!process.env.KEEP_LAB) expect((await user.run('down', '--yes')).exit).toBe(0)
})

step('up builds the default lab', async () => expect((await user.run('up')).exit).toBe(0), firstUp)

for (const part of readDemonstration()) step(part.name, () => typePart(terminal, part))
