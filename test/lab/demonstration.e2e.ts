/**
 * The README's first command as an ordinary user, and then the file manager's demonstration, typed in a terminal as its
 * page has it. Needs root and tmux.
 */
import { afterAll, beforeAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import manifest from '../../package.json' with { type: 'json' }
import { readDemonstration, typePart } from '../support/file-manager-lab/demonstration.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'
import { openTerminal, type Terminal } from '../support/terminal.ts'

const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'student')
let terminal: Terminal

beforeAll(async () => {
  // npx changes the mode of the package's programs, so the user must own them, as in a checkout of their own.
  const own = sh`for program in ${Object.values(manifest.bin)}; do
  install -D -o ${user.uid} "$program" ${user.home}/.programs/"$program"
  mount --bind ${user.home}/.programs/"$program" "$program"
done
exec "$@"`
  terminal = await openTerminal(['unshare', '--mount', 'sh', '-euc', own, 'sh', ...user.within])
})
afterAll(async () => {
  await terminal.close()
  if (!process.env.KEEP_LAB) expect((await user.run('down', '--yes')).exit).toBe(0)
})

step('up builds the default lab', async () => expect((await user.run('up')).exit).toBe(0), firstUp)

for (const part of readDemonstration()) step(part.name, () => typePart(terminal, part))
