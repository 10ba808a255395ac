/**
 * A build that takes more memory than its host can spare is killed and explained, and nothing else on the host is. Uses
 * one local host, because it needs a kernel of its own. Needs root.
 */

import assert from 'node:assert'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { failureWith, makeOperator } from '../support/builder/operator.ts'
import { useHosts } from '../support/hosts-fixture.ts'
import type { PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

const { folder, findRunning } = useHosts('builder', () => ({ one: { memory: '1G', cpus: 1, image: 'lab' } }))

const allocate = `#include <stdlib.h>
#include <string.h>
int main(int count, char **args) { for (int i = atoi(args[1]); i > 0; i--) memset(malloc(1 << 20), 1, 1 << 20); }`

let buildWith: (mebibytes: number) => Promise<PlaybookResult>

beforeAll(async () => {
  const { address, user, identityFiles, knownHostsFile, hostKeyAlias } = (await findRunning('one')).endpoint
  const sshConfig = join(folder, 'ssh_config')
  await writeFile(
    sshConfig,
    `User ${user}\nIdentityFile ${identityFiles[0]}\nUserKnownHostsFile ${knownHostsFile}\nHostKeyAlias ${hostKeyAlias}\n`,
  )
  const { build } = await makeOperator(folder, {
    static: { sshConfig },
    hosts: { one: { address, groups: ['registry'] } },
  })
  await runLocalScript('compiling', sh`printf %s ${allocate} | gcc -static -x c -o ${folder}/allocate -`)
  const program = await readFile(join(folder, 'allocate'))
  buildWith = (mebibytes: number) =>
    build({ Dockerfile: `FROM scratch\nCOPY --chmod=755 program /\nRUN ["/program", "${mebibytes}"]\n`, program })
})

step('the build is killed at its own limit', async () => {
  const { place = '' } = failureWith('builder-out-of-memory', await buildWith(2000))
  assert(place.endsWith('Dockerfile:3'), 'the error names the instruction')
  const kills = await runOn(await findRunning('one'), "sudo dmesg | grep -o 'CONSTRAINT_[A-Z]*' | sort -u")
  expect(kills.trim(), 'reasons of the kernel').toBe('CONSTRAINT_MEMCG')
})
step('a smaller build then succeeds', async () => expect((await buildWith(200)).exit, 'exit status').toBe(0))
