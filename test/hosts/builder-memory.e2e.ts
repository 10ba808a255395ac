/**
 * A build that takes more memory than its host can spare is killed and explained, and nothing else on the host is. Uses
 * one local host, because it needs a kernel of its own. Needs root.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runHere } from '../../engine/provider/local/command.ts'
import { sh } from '../../engine/shell/sh.ts'
import { failureWith, makeOperator } from '../support/builder/operator.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { equal, holds, proof, prove } from '../support/proof.ts'
import { scratchLab } from '../support/scratch-lab.ts'
import { runOn } from '../support/system-ssh.ts'

const folder = await mkdtemp(join(tmpdir(), 'andamio-builder-'))
const hosts = { one: { memory: '1G', cpus: 1, image: 'lab' } } as const
const { provider } = await scratchLab({ name: 'e2e-build-memory', stateFolder: join(folder, 'host'), hosts })

const allocate = `#include <stdlib.h>
#include <string.h>
int main(int count, char **args) { for (int i = atoi(args[1]); i > 0; i--) memset(malloc(1 << 20), 1, 1 << 20); }`

async function steps(): Promise<void> {
  await provider.preflight()
  await convergePlan(provider.create(), 'shared-first')
  const found = (await provider.find()).get('one')
  holds(found?.is === 'running', 'the host runs')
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
  const buildWith = (mebibytes: number) =>
    build({ Dockerfile: `FROM scratch\nCOPY --chmod=755 program /\nRUN ["/program", "${mebibytes}"]\n`, program })

  await prove('the build is killed at its own limit', async () => {
    const { place = '' } = failureWith('builder-out-of-memory', await buildWith(2000))
    holds(place.endsWith('Dockerfile:3'), 'the error names the instruction')
    const kills = await runOn(found, "sudo dmesg | grep -o 'CONSTRAINT_[A-Z]*' | sort -u")
    equal(kills.trim(), 'CONSTRAINT_MEMCG', 'reasons of the kernel')
  })
  await prove('a smaller build then succeeds', async () => equal((await buildWith(200)).exit, 0, 'exit status'))
}

await proof('a build runs out of memory', steps, async () => {
  await convergePlan(provider.destroy(), 'hosts-first')
  await rm(folder, { recursive: true, force: true })
})
