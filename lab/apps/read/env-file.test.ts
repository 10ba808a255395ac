// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Compose

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { readEnvFile } from './env-file.ts'

function read(text: string) {
  const warnings: string[] = []
  const values = readEnvFile(join(writeFolder({ '.env': text }), '.env'), {
    warn: warning => warnings.push(warning),
  })
  return { values, warnings }
}

test('a name alone is skipped with a warning, which does not quote it', () => {
  const { values, warnings } = read('A="x\ny"\nhunter2\nexport B \nC=\nÑU[0]=1')
  expect(values).toEqual({ A: 'x\ny', C: '', 'ÑU[0]': '1' })
  expect(warnings).toEqual([3, 4].map(line => expect.stringMatching(`env:${line}: this line has no value`)))
  expect(warnings.join()).not.toContain('hunter2')
})

test('reads a large file with a warning on every line', () => {
  const { warnings } = read('A=$B\n'.repeat(200_000))
  expect(warnings.at(-1)).toContain('env:200000: the value of A')
})

test.runIf(needs('docker-compose'))('expands variables as Compose does', () => {
  const lines = [
    ...['P=own', 'EMPTY=', 'URL=pg://${P}:$Q@db', 'AGAIN="$URL \\$Q $$Q"', "LITERAL='$Q'", 'UNSET=a${NONE}b'],
    ...['DEFAULTS=${EMPTY:-a} ${EMPTY-b} ${NONE:-${NONE-${Q}}c}', 'OTHERS=${Q:+a} ${EMPTY:+b} ${EMPTY+c} ${Q:?d} $ $1'],
  ]
  const folder = writeFolder({
    '.env': 'P=p\nQ=q\n',
    'app.env': lines.join('\n'),
    'compose.yaml': '{ name: a, services: { a: { image: a, env_file: app.env } } }',
  })
  const json = execFileSync('docker-compose', ['config', '--format=json'], { cwd: folder, stdio: 'pipe' }).toString()
  const { environment } = JSON.parse(json.replaceAll('$$', '$')).services.a
  expect(readEnvFile(join(folder, 'app.env'), { folder })).toEqual(environment)
})

test("an unknown $word stays in a password, and the shell's values are not used", () => {
  const { values, warnings } = read('A=hunter$two\nB=${PATH}')
  expect([values, warnings.length]).toEqual([{ A: 'hunter$two', B: '' }, 2])
  expect(warnings.join()).not.toContain('two')
})

test.each([
  ['A=${B:?}', 'requires a variable'],
  [`A=a\n${'A=$A$A$A$A\n'.repeat(40)}`, 'longer than 1 MiB'],
])('refuses a value that cannot be expanded', (text, message) => expect(() => read(text)).toThrow(message))
