/**
 * A build that takes more memory than its host can spare is killed and explained, and nothing else on the host is. Uses
 * one local host, because it needs a kernel of its own. Needs root.
 */

import assert from 'node:assert'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { runHere } from '../../engine/provider/local/command.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { sh } from '../../engine/shell/sh.ts'
import { failureWith, makeOperator } from '../support/builder/operator.ts'
import { convergePlan } from '../support/converge-plan.ts'
import type { PlaybookResult } from '../support/run-playbook.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

const folder = await mkdtemp(join(tmpdir(), 'andamio-builder-'))
const hosts = { one: { memory: '1G', cpus: 1, image: 'lab' } } as const
const { provider } = await scratchLab({ name: 'e2e-build-memory', stateFolder: join(folder, 'host'), hosts })

const allocate = `#include <stdlib.h>
#include <string.h>
int main(int count, char **args) { for (int i = atoi(args[1]); i > 0; i--) memset(malloc(1 << 20), 1, 1 << 20); }`

let found: Found | undefined
let buildWith: (mebibytes: number) => Promise<PlaybookResult>

beforeAll(async () => {
  await provider.preflight()
  await convergePlan(provider.create(), 'shared-first')
  found = (await provider.find()).get('one')
  assert(found?.is === 'running', 'the host runs')
  const { address, user, identityFiles, knownHostsFile, hostKeyAlias } = found.endpoint
  const sshConfig = join(folder, 'ssh_config')
  await writeFile(
    sshConfig,
    `User ${user}\nIdentityFile ${identityFiles[0]}\nUserKnownHostsFile ${knownHostsFile}\nHostKeyAlias ${hostKeyAlias}\n`,
  )
  const { build } = await makeOperator(folder, {
    static: { sshConfig },
    hosts: { one: { address, groups: ['registry'] } },
  })
  await runHere('compiling', sh`printf %s ${allocate} | gcc -static -x c -o ${folder}/allocate -`)
  const program = await readFile(join(folder, 'allocate'))
  buildWith = (mebibytes: number) =>
    build({ Dockerfile: `FROM scratch\nCOPY --chmod=755 program /\nRUN ["/program", "${mebibytes}"]\n`, program })
})

step('the build is killed at its own limit', async () => {
  const { place = '' } = failureWith('builder-out-of-memory', await buildWith(2000))
  assert(place.endsWith('Dockerfile:3'), 'the error names the instruction')
  const kills = await runOn(found, "sudo dmesg | grep -o 'CONSTRAINT_[A-Z]*' | sort -u")
  expect(kills.trim(), 'reasons of the kernel').toBe('CONSTRAINT_MEMCG')
})
step('a smaller build then succeeds', async () => expect((await buildWith(200)).exit, 'exit status').toBe(0))

afterAll(async () => {
  await convergePlan(provider.destroy(), 'hosts-first')
  await rm(folder, { recursive: true, force: true })
})
