import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { runProgram } from '../../engine/process/run.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { labNames } from './names.ts'
import { removeNetwork } from './network.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
beforeEach(() => {
  writeProgram(folder, 'nft', '')
  writeProgram(folder, 'ip', 'exit 1')
})

/** Removes a network while iptables exits with these statuses, one per call, and then with that of a missing rule. */
async function removedWith(...statuses: readonly number[]) {
  await writeFile(join(folder, 'statuses'), statuses.map(status => `${status}\n`).join(''))
  await writeFile(join(folder, 'calls'), '')
  writeProgram(
    folder,
    'iptables',
    `cd ${folder}; echo "$*" >>calls; read -r status <statuses || status=1; sed -i 1d statuses
[ $status -eq 0 ] || echo "iptables ends with $status" >&2
exit $status`,
  )
  const env = { PATH: `${folder}:${process.env.PATH}` }
  const { code, stderr } = await runProgram('sh', ['-euc', removeNetwork(labNames('never-made'))], { env })
  const calls = (await readFile(join(folder, 'calls'), 'utf8')).trimEnd().split('\n')
  return { code, stderr, calls: calls.map(call => call.replace(/ am-.*/, '')) }
}

const [incoming, outgoing] = ['-w 10 -D FORWARD -i', '-w 10 -D FORWARD -o']

it('removes each of its rules until iptables reports that none is left', async () => {
  expect(await removedWith(0, 0, 1, 0)).toEqual({
    code: 0,
    stderr: '',
    calls: [incoming, incoming, incoming, outgoing, outgoing],
  })
})

it('continues if iptables has no such rule, or does not work at all', async () => {
  expect(await removedWith(3, 2)).toMatchObject({ code: 0, calls: [incoming, outgoing] })
})

it('does not mistake a held lock for a missing rule', async () => {
  expect(await removedWith(0, 4)).toEqual({ code: 4, stderr: 'iptables ends with 4\n', calls: [incoming, incoming] })
})
