import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { labLayout } from '../../engine/provider/lab/layout.ts'
import { findHost } from '../../engine/provider/local/host.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { leftovers } from '../support/local-lab.ts'
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import { changedIds, type PlaybookResult, project, runPlaybook } from '../support/run-playbook.ts'
import { runOn } from '../support/system-ssh.ts'

/**
 * The default lab on Debian 13: check, up, up again, verify, down, nothing left. Needs root; `npm run e2e -- debian-13`.
 */
const lab = nameOfThisRun('trixie')
const scratch = await mkdtemp(join(tmpdir(), 'andamio-debian-13-'))
const env = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
const inventory = join(scratch, 'lab.yaml')

const run = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> =>
  runPlaybook(playbook, ['--inventory', inventory, ...args], env)

async function steps(): Promise<void> {
  let predicted: string[] = []
  await prove('check without a lab predicts a complete plan for Debian 13', async () => {
    const look = await run('up', '--check')
    equal(look.exit, 2, 'exit status of check (2: changes, nothing unknown)')
    predicted = changedIds(look)
    equal(await leftovers(lab, env.XDG_STATE_HOME), [], 'files that check created')
  })

  await prove('up makes the predicted changes, and no others', async () => {
    const first = await run('up')
    equal(first.exit, 0, 'exit status')
    const actual = changedIds(first)
    const differ = [...actual.filter(id => !predicted.includes(id)), ...predicted.filter(id => !actual.includes(id))]
    for (const id of differ) say(`  differs: ${id}`)
    figure('predicted changes that differ from actual ones', differ.length, { atMost: 0 }, 'ids')
  })

  await prove('the hosts run Debian 13, without failed units', async () => {
    const layout = labLayout(join(env.XDG_STATE_HOME, 'andamio', lab))
    for (const host of Object.keys(builtin.hosts)) {
      const look = '. /etc/os-release; echo "$VERSION_ID"; systemctl --failed --quiet'
      equal(
        (await runOn(await findHost(host, layout), look)).trim(),
        '13',
        `${host}: release, and number of failed units`,
      )
    }
  })

  await prove('up again changes nothing', async () => {
    const second = await run('up')
    equal(second.exit, 0, 'exit status')
    equal(changedIds(second), [], 'changes')
  })

  await prove('verify passes', async () => {
    const verified = await run('verify')
    const passed = verified.events.filter(event => event.type === 'check.end' && event.passed).length
    holds(passed > 10, `verify ran all acceptance checks (${passed})`)
    equal(verified.exit, 0, 'exit status')
  })

  await prove('down leaves nothing', async () => {
    equal((await run('down', '--yes')).exit, 0, 'exit status')
    equal(await leftovers(lab, env.XDG_STATE_HOME), [], 'leftovers')
  })
}

async function cleanUp(): Promise<void> {
  await run('down', '--yes')
  await rm(scratch, { recursive: true, force: true })
}

const builtin = parse(await readFile(join(project, 'inventory/local.yaml'), 'utf8'))
await writeFile(inventory, stringify({ ...builtin, lab, local: { release: 'trixie' } }))
await proof('the default lab on Debian 13', steps, cleanUp)
