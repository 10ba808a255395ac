import { execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { SshConfig } from './ssh-config.ts'

suiteNeeds('ssh')

const folder = useSharedFolder()
const file = join(folder, 'config')

const read = (text: string) => {
  writeFileSync(file, text)
  return new SshConfig(file).valuesFor('web', { fallback: 'root' })
}

/** Whether OpenSSH's own client accepts the file that was read last. */
const sshTakes = () => spawnSync('ssh', ['-G', '-F', file, 'web'], { stdio: 'ignore' }).status === 0

it.each(['HostNmae', 'Usr', 'Prot', 'IdentityFiles', 'ProxyJmp', 'UserKnownHostFile', 'Hots', 'Incude'])(
  'refuses %s as ssh does, in any block',
  keyword => {
    const refused = () => read(`Host other\n  ${keyword} one\n`)
    expect(refused).toThrow(expect.objectContaining({ failure: expect.objectContaining({ place: `${file}:2` }) }))
    expect(refused).toThrow(`ssh has no keyword ${keyword.toLowerCase()}`)
    expect(sshTakes()).toBe(false)
  },
)

it('accepts every keyword of ssh', () => {
  const known = execFileSync('ssh', ['-G', '-T', '-F', '/dev/null', 'web'], { encoding: 'utf8' })
  const keywords = known.split('\n').flatMap(line => line.match(/^\w+/) ?? [])
  expect(keywords.length).toBeGreaterThan(60)
  const others = ['GlobalKnownHostsFile', 'HostKeyAlgorithms', 'UserKnownHostsFile2', 'IdentityFile2', 'UseKeychain']
  read([...keywords, ...others].map(keyword => `${keyword} 1`).join('\n'))
})

it('ignores keywords that IgnoreUnknown lists, in included files, too', () => {
  writeFileSync(join(folder, 'more'), 'HostNmae one\nUser ann\n')
  const values = read(`IgnoreUnknown use*,hostn*\nInclude ${join(folder, 'more')}\n`)
  expect(values.get('user')?.[0]?.words).toEqual(['ann'])
  expect(sshTakes()).toBe(true)
})
