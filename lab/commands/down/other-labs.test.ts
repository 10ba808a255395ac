import { join } from 'node:path'
import { expect, it } from 'vitest'
import { identityFileName } from '../../../engine/state/layout.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { runInProcess } from '../../testing/in-process.ts'

suiteNeeds('linux')

const home = useEmptyFolder()

it("a down that finds nothing ends with this machine's labs at AWS", async () => {
  const place = 'account 123456789012 at AWS, us-east-1'
  const record = (inventory: string) =>
    JSON.stringify({ provider: 'ec2', region: 'us-east-1', place, inventory: join(home, inventory) })
  const journal = '{"id":"0123456789ab","pending":{}}'
  writeFiles(home, {
    'lab.yaml':
      'lab: nothing-here\nprovider: local\nhosts:\n  cp: { groups: [control-plane, storage, registry], memory: 3G, cpus: 2 }\ngroups:\n  cluster: { children: [control-plane] }\n',
    'practica/andamio.yaml': 'lab: practica\n',
    [`andamio/practica/${identityFileName}`]: record('practica/andamio.yaml'),
    'andamio/practica/ec2.json': journal,
    [`andamio/moved/${identityFileName}`]: record('gone.yaml'),
    'andamio/moved/ec2.json': journal,
    // Its only up was refused before anything was created.
    [`andamio/refused/${identityFileName}`]: record('practica/andamio.yaml'),
  })
  const env = { XDG_STATE_HOME: home, XDG_CACHE_HOME: join(home, 'cache'), XDG_CONFIG_HOME: join(home, 'config') }
  const { exit, stdout } = await runInProcess('down', ['--inventory', join(home, 'lab.yaml'), '--yes'], env)
  expect(stdout.replace(/\s+/g, ' ')).toMatch(
    /There is no lab nothing-here.* The lab moved \(account.*list.* The lab practica \(account 123456789012 at AWS, us-east-1\) still exists.*down\S* --inventory .*practica\/andamio\.yaml'? Nothing to do: there is nothing to remove $/,
  )
  expect(stdout).not.toMatch(/refused|PLAY/)
  expect(exit).toBe(0)
})
