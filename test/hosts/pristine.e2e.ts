import assert from 'node:assert'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import type { Json } from '../../engine/report/events.ts'
import { type Answer, present } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { listedFolders, type RecordedProbes, recordFile } from '../../providers/local/pristine.ts'
import { insertHostPlaceholder, keyOf } from '../../providers/shared/image-record.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { say } from '../support/log.ts'
import { project, runPlaybook } from '../support/run-playbook.ts'
import { type ScratchLab, type ScratchSize, scratchLab } from '../support/scratch-lab.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

/**
 * Boots blank hosts and runs every probe of `up` on them. The answers must be the recorded ones, which --check uses for
 * hosts that do not exist yet. `npm run e2e -- pristine`; with `-- --write` it records them, with `-- trixie` the hosts run
 * Debian 13, whose answers are the same, with `-- base` they have the image without packages. Needs root.
 */
const release = process.argv.includes('trixie') ? 'trixie' : 'bookworm'
const image = process.argv.includes('base') ? 'base' : 'lab'
const record = recordFile(image)
/** One host of each type; workers differ only in their names. */
const sorts = ['cp', 'worker1', 'nfs']
const name = nameOfThisRun('pristine')
const scratch = useSharedFolder()
const env = {
  XDG_STATE_HOME: join(scratch, 'state'),
  XDG_CONFIG_HOME: join(scratch, 'config'),
  ANDAMIO_RECORD_ANSWERS: join(scratch, 'answers'),
}
let lab: ScratchLab | undefined

interface Line {
  readonly target: string
  readonly kind: string
  readonly id: string
  readonly answer: Answer<Json>
}

/** Their probes ask a target, which knows itself that a host does not exist. */
const ofNodes = ['kubelet-settings', 'static-pods', 'cluster-settings', 'node-labels']

/** Merges the answers of all hosts into one record. They must be equal except for the host's name. */
function merge(lines: readonly Line[]): RecordedProbes {
  const record: Record<string, Answer<Json>> = {}
  const providers = new Set([...(lab?.provider.create().hosts.values() ?? [])].flat().map(({ kind }) => kind))
  for (const { target, kind, id, answer } of lines) {
    // The provider's own resources belong to this machine and are not recorded.
    if (!sorts.includes(target) || providers.has(kind) || ofNodes.includes(kind)) continue
    const key = insertHostPlaceholder(keyOf(kind, id), target)
    const general = withoutDebianVersions(forget(insertHostPlaceholder(answer, target)))
    const before = record[key]
    if (before && JSON.stringify(before) !== JSON.stringify(general)) {
      expect(withoutHash(general), `${key} on ${target}, compared with earlier hosts`).toEqual(withoutHash(before))
    }
    record[key] = before ? withoutHashUnlessEqual(before, general) : general
  }
  return record
}

const inOrder = (record: RecordedProbes): RecordedProbes =>
  Object.fromEntries(Object.entries(record).sort(([a], [b]) => (a < b ? -1 : 1)))

/** A file with its host's own name or address differs on each host, and no role declares such content. */
const withoutHash = (answer: Answer<Json>): Answer<Json> =>
  JSON.parse(JSON.stringify(answer).replaceAll(/"sha256:[0-9a-f]{64}"/g, '"sha256:another on every host"'))
const withoutHashUnlessEqual = (one: Answer<Json>, other: Answer<Json>): Answer<Json> =>
  JSON.stringify(one) === JSON.stringify(other) ? one : withoutHash(one)

/** Lists the folders in which an inventory may choose paths; they must be equal on all hosts. */
async function listings({ provider }: ScratchLab): Promise<RecordedProbes> {
  const listed: Record<string, Answer<Json>> = {}
  for (const [host, found] of await provider.find()) {
    for (const folder of listedFolders) {
      const names = (await runOn(found, sh`ls -A1 ${folder}`)).split('\n').filter(Boolean).sort()
      const key = keyOf('folder', folder)
      expect(present(names), `${key} on ${host}, compared with earlier hosts`).toEqual(listed[key] ?? present(names))
      listed[key] = present(names)
    }
  }
  return listed
}

/** Removes values that depend on the boot or the archive, and that no decision on a blank host needs. */
const passing: Readonly<Record<string, Json>> = { machineId: 'blank', bootId: 'blank', invocation: 'blank', lists: [] }
function forget(answer: Answer<Json>): Answer<Json> {
  // What is missing at a path follows from the list of folders.
  const { lacks: _, ...rest } = answer as Answer<Json> & { readonly lacks?: unknown }
  return JSON.parse(JSON.stringify(rest, (field, inner) => (inner === null ? inner : (passing[field] ?? inner))))
}

/** Debian replaces its packages over time; the versions of the others are those of this release. */
function withoutDebianVersions(answer: Answer<Json>): Answer<Json> {
  if (answer.is !== 'present' || answer.state === null || typeof answer.state !== 'object') return answer
  if (Array.isArray(answer.state)) return answer
  const state = Object.entries(answer.state).map(([name, part]) => {
    const isPackage = part !== null && typeof part === 'object' && 'version' in part && 'held' in part
    return [name, isPackage && !/^(kube|containerd)/.test(name) ? { ...part, version: 'any' } : part] as const
  })
  return present(Object.fromEntries(state))
}

let found: RecordedProbes = {}
step('blank hosts answer every probe', async () => {
  const builtin = parse(await readFile(join(project, 'inventory/local.yaml'), 'utf8'))
  const size = ({ memory, cpus }: ScratchSize): ScratchSize => ({ memory, cpus, image })
  const hosts = Object.fromEntries(sorts.map(host => [host, size(builtin.hosts[host])]))
  const stateFolder = join(env.XDG_STATE_HOME, 'andamio', name)
  lab = await scratchLab({ name, stateFolder, hosts, release, recordsParts: true })
  await lab.provider.preflight()
  await convergePlan(lab.provider.create(), 'shared-first')
  const inventory = join(scratch, 'lab.yaml')
  // Off by default. The first two lead to the ingress controller.
  const roles = {
    ingress: { installed: true },
    'load-balancer': { installed: true },
    'name-server': { installed: true },
    'nfs-client': { iscsi: true },
    'etcd-snapshots': { keep: 1 },
  }
  const vars = { ...builtin.vars, ...roles }
  // Several control planes give every node the API proxy.
  const all = { ...builtin.hosts, cp2: builtin.hosts.cp, cp3: builtin.hosts.cp }
  await writeFile(inventory, stringify({ ...builtin, hosts: all, lab: name, local: { release }, vars }))
  const look = await runPlaybook('up', ['--inventory', inventory, '--check', '--limit', sorts.join(',')], env)
  assert(look.exit === 2 || look.exit === 3, `check finds changes (exit ${look.exit})`)
  const lines = (await readFile(env.ANDAMIO_RECORD_ANSWERS, 'utf8')).split('\n').filter(Boolean)
  found = inOrder({ ...merge(lines.map(line => JSON.parse(line) as Line)), ...(await listings(lab)) })
  say(`${Object.keys(found).length} answers`)
})
step('the answers are those on record', async () => {
  if (process.argv.includes('--write')) await writeFile(record, `${JSON.stringify(found, undefined, 2)}\n`)
  const recorded = JSON.parse(await readFile(record, 'utf8')) as RecordedProbes
  expect(found).toEqual(recorded)
})

afterAll(async () => {
  if (lab) await convergePlan(lab.provider.destroy(), 'hosts-first')
})
