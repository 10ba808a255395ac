// A student's term on a real lab, with killed runs, backups and restores. Arguments: STEPS (60), SEED.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'vitest'
import { parse, stringify } from 'yaml'
import { protectionFile } from '../../engine/play/consent/loss-gate.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { labLayout } from '../../engine/state/layout.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { killHost } from '../../providers/local/host-process.ts'
import { smallHosts } from '../support/lab.ts'
import { useLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { startPlaybook } from '../support/run-playbook.ts'
import { minutes } from '../support/step.ts'
import { apps, type Inventory, isCollected, prerequisites, Term, type World } from '../support/term/model.ts'

const [steps = 60, seed = 1] = process.argv.slice(2).map(Number)
const eventsOfARun = 300

const lab = useLab()
const layoutOf = (host: string) => labLayout(lab.stateFolder).host(host)
const folderOn = (host: string): string => (host === 'nfs' ? '/mnt/nfs-share/term' : '/srv/volumes/term')
let backup = ''

function writeInventory({ file, workers, apps, protect }: Inventory): string {
  const path = join(lab.folder, `${file}.yaml`)
  const inventory = {
    ...parse(readFileSync(lab.inventory, 'utf8')),
    ...(file === 'namesake' && { provider: 'multipass', source: 'upstream' }),
    hosts: { ...smallHosts, ...Object.fromEntries(workers.map(name => [name, smallHosts.worker1])) },
    apps: Object.fromEntries(['operator', ...apps].map(name => [name, `./${name}`])),
    protect,
  }
  writeFileAtomically(path, stringify(inventory, { aliasDuplicateObjects: false }))
  return path
}

const world: World = {
  hasBackups: true,
  async run({ playbook, inventory, yes, check, pruneData, limit, cutAt }) {
    const flags = [yes && '--yes', check && '--check', pruneData && '--prune-data', limit && `--limit=${limit}`]
    const args = [...flags, playbook === 'restore' && backup, '-i', writeInventory(inventory)].flatMap(arg => arg || [])
    const run = startPlaybook(playbook, args, lab.env)
    let left = (cutAt ?? Number.POSITIVE_INFINITY) * eventsOfARun
    if (await run.until(() => --left < 0)) run.kill('SIGKILL')
    const result = await run.done
    for (const event of result.events)
      if (playbook === 'backup' && event.type === 'notice') backup = event.path ?? backup
    return result
  },
  async loseHost(host) {
    await killHost(lab.name, host, layoutOf(host))
    rmSync(layoutOf(host).disk, { force: true })
  },
  async readFile(host) {
    if (!existsSync(layoutOf(host).disk)) return ''
    return lab.on(host, `cat ${folderOn(host)}/mark 2>/dev/null || :`).catch(() => undefined)
  },
  async writeFile(host, text) {
    await lab.on(host, `mkdir -p ${folderOn(host)}; printf '${text}' >${folderOn(host)}/mark; sync`)
  },
  async listObjects() {
    if (!existsSync(layoutOf('cp').disk)) return []
    const json = await lab.kubectl('get configmaps,pvc,dbs -o json').catch(() => undefined)
    const all: AnyObject[] | undefined = json && JSON.parse(json).items
    return all?.filter(object => !isCollected(object, all))
  },
  async create(object) {
    await lab.kubectl(`create -f - <<'end'\n${JSON.stringify(object)}\nend`)
  },
}

test(`${steps} steps with the seed ${seed}`, { timeout: minutes(15 + 5 * steps) }, async () => {
  lab.discard()
  for (const [name, objects] of Object.entries({ operator: prerequisites, ...apps }))
    writeFileAtomically(join(lab.folder, name, 'objects.yaml'), objects.map(object => stringify(object)).join('---\n'))
  const term = new Term(world, seed)
  await term.play(steps).finally(() => rmSync(protectionFile(lab.stateFolder), { force: true }))
  say(JSON.stringify(term.counts))
})
