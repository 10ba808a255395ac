import { existsSync, mkdirSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Document, parseDocument } from 'yaml'
import { type ExitCode, exitCode, fileUnwritable, usageError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { assertNotMisnamed } from '../../../engine/inventory/near-names.ts'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import { listBuiltinInventories } from '../../../engine/play/arguments/option-list.mjs'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { counted } from '../../../engine/report/text.ts'
import { createFiles, readStored } from '../../../engine/state/atomic.ts'
import { labsFolder, stateFolder } from '../../../engine/state/folders.ts'
import { readText } from '../../../engine/state/text-file.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { findIdleSettings } from '../../apps/check/idle-settings.ts'
import { lintApps } from '../../apps/check/plan-checks.ts'
import type { Draft } from '../../apps/draft/draft.ts'
import { searchProject } from '../../apps/draft/entries.ts'
import {
  findCompactLab,
  findOvercommitment,
  isCompact,
  listAddresses,
  makeCompact,
  sizeWorkers,
} from '../../apps/draft/hosts.ts'
import { labelWorkers, showLabels } from '../../apps/draft/node-labels.ts'
import { type Review, settleDraft } from '../../apps/draft/questions.ts'
import { recordIn, wordGuess } from '../../apps/draft/wording.ts'
import { findDockerfiles } from '../../apps/read/dockerfile-matching.ts'
import { formatSection } from '../../apps/read/entry-yaml.ts'
import { listMisnamedFiles } from '../../apps/read/misnamed-files.ts'
import { describeLab, listHostFolders, listKeys, listLabs, type StoredLab } from '../../identity/record.ts'
import { chooseProvider, projectInventory } from '../../inventory/default-inventory.ts'
import { isReservedName, loadApps } from '../../inventory/lab-apps.ts'
import { systems } from '../../inventory/lab-systems.ts'
import { envCommand } from '../../inventory/selected-inventory.ts'

const inventories = fileURLToPath(new URL('../../../inventory', import.meta.url))

export async function init({ args, values, extra: { compose, json } }: Options): Promise<ExitCode> {
  const { from: given, out = projectInventory, helm } = values
  if (compose && helm !== undefined)
    throw usageError({ message: '--compose and --helm exclude each other', next: 'Leave out one of the two.' })
  const root = resolve(args.folder || '.')
  if (!isFolder(root)) throw usageError({ message: `There is no folder ${root}`, next: "Pass the project's folder." })
  if (existsSync(out))
    throw usageError({ message: `${out} exists already`, next: 'Delete it, or set --out to another file.' })
  if (out === projectInventory) assertNotMisnamed('.', [out])
  const name = nameApp(basename(root), 17)
  const base = dirname(resolve(out))
  const project = { root, name, nameApp, dockerfiles: findDockerfiles(root), progress: console.error }
  const drafter = await searchProject(project, base, { compose: compose === true, helm })
  const earlier = listLabs().filter(stored => stored.inventory === resolve(out))
  // A lab that exists keeps its provider, whether or not Docker runs today.
  const existing = earlier.find(({ provider }) => provider === 'local' || provider === 'docker')?.provider
  const from = given ?? existing ?? (await chooseProvider(text => process.stderr.write(text)))
  const inventory = readShipped(from, base)
  const kept = earlier.find(({ provider }) => provider === inventory.get('provider'))
  // The checks use the versions that a lab of this name has recorded. A new lab gets its name once nothing can fail.
  inventory.set('lab', kept?.name ?? 'andamio-draft')
  const review = (draft: Draft) => reviewDraft(draft, inventory, out)
  const { draft, warnings: advice } = await settleDraft({ root, base, drafter, review })
  const { objects, files = new Map<string, string>(), forwards = [] } = draft
  const mayShrink = !kept && given === undefined
  const compact = mayShrink ? findCompactLab(inventory, draft) : findCompactHosts(kept, from)
  if (compact) makeCompact(inventory, compact)
  const labelling = labelWorkers(inventory, objects)
  const size = sizeWorkers(inventory, draft, mayShrink || compact !== undefined)
  const lab = kept?.name ?? reserveLabName(name, resolve(out), ['lab', ...listBuiltinInventories()])
  inventory.set('lab', lab)
  const written = draft.format(listAddresses(inventory))
  const guesses = [...written.guesses]
  const apps = formatApps(written.lines)
  const misnamed = listMisnamedFiles(root).map(({ message, next }) => `${message}. ${next}`)
  const warnings = [
    ...misnamed,
    ...written.warnings,
    ...advice,
    ...labelling.warnings,
    ...findOvercommitment(inventory, objects),
  ]
  createFiles([...files, [out, inventory.toString({ lineWidth: 0 }) + apps]])

  const print = json ? console.error : console.log
  const hasTerminalLab = Boolean(process.env.ANDAMIO_INVENTORY)
  const labOptions =
    out === projectInventory && !hasTerminalLab ? {} : { asked: { inventory: /[/.]/.test(out) ? out : `./${out}` } }
  const hosts = compact ? counted(compact.length, `${from} host`) : `the hosts of the inventory ${from}`
  print(`Wrote ${out}: the lab ${lab}, with ${hosts} and\n\n${apps}`)
  if (files.size > 0) print(`Converted the Compose file into ${[...files.keys()].map(showPath).join(', ')}`)
  if (size) print(`The workers get ${size}, so that the app's pods fit.`)
  for (const [host, labels] of labelling.labels)
    print(recordIn(guesses)({ kind: 'node-label', subject: showLabels(labels), detail: host }))
  if (kept && guesses.some(({ kind }) => kind === 'release' || kind === 'namespace'))
    warnings.push(
      'if the earlier inventory had no `release` or `namespace`, remove them: the app would get other objects, with empty volumes',
    )
  for (const warning of warnings) console.error(`warning: ${warning}`)
  for (const stored of earlier) {
    const next =
      stored === kept
        ? 'The new file is for that lab, without your edits: read the plan before you run it'
        : `The new file is for another lab. To use or remove the old one, delete the file and run ${calledAs('init')} --from ${stored.provider}`
    console.error(`warning: an earlier ${out} built the lab ${describeLab(stored)}, which still exists. ${next}`)
  }
  if (hasTerminalLab) print(`Switch to it:  ${envCommand(labOptions)}`)
  print(`See the plan:  ${commandFor(labOptions, 'up', '--check')}\nRun it:        ${commandFor(labOptions, 'up')}`)
  if (forwards.length > 0) print(`On localhost:  ${commandFor(labOptions, 'forward', ...forwards)}`)
  for (const made of json ? guesses : [])
    console.log(JSON.stringify({ type: 'notice', level: 'info', text: wordGuess(made), data: { guess: made } }))
  return exitCode.done
}

const formatApps = (lines: readonly string[]): string => `${formatSection('apps', lines).join('\n')}\n`

/** Runs the plan's checks on the inventory `file`, as it would be written with the hosts of `shipped`. */
async function reviewDraft(draft: Draft, shipped: Document, file: string): Promise<Review> {
  const inventory = shipped.clone()
  labelWorkers(inventory, draft.objects)
  const text = inventory.toString() + formatApps(draft.format(listAddresses(inventory)).lines)
  const lab = parseInventory(file, text, { roleVars: {} })
  const apps = await loadApps(lab, { steps: [] }, systems, process.stderr)
  return {
    findings: lintApps(lab, apps),
    idle: apps.flatMap(app => findIdleSettings(app, file, apps)),
    unbuilt: apps.flatMap(app => [...app.unbuilt.keys()]),
  }
}

/** A valid app name, truncated at a word boundary. The default length leaves room for a numeric suffix. */
function nameApp(text: string, length = 36): string {
  const plain = text.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase()
  const dashed = plain.replace(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '')
  const name = new RegExp(`^.{0,${length - 1}}[^-](?=-|$)`).exec(dashed)?.[0] ?? (dashed.slice(0, length) || 'app')
  return isReservedName(name) ? `${name}-app` : name
}

/** A shipped inventory without its sample application, for a file in `folder`. */
function readShipped(name: string, folder: string): Document {
  const installed = 'node_modules/andamio'
  const root = existsSync(join(folder, installed)) ? installed : relative(folder, dirname(inventories)) || '.'
  const text = readText(join(inventories, `${name}.yaml`))
  const document = parseDocument(
    text.replace(
      /^(#.*\n)+/,
      `# yaml-language-server: $schema=${root}/lab/inventory/schema.json\n# The fields of \`apps\`: ${root}/docs/guides/apps.md\n`,
    ),
  )
  // These solve the assignments, so their objects have the names and ports that a student's have.
  for (const sample of ['file-manager', 'raft'])
    if (document.hasIn(['vars', sample])) document.deleteIn(['vars', sample])
  if (Object.keys(document.toJS().vars ?? {}).length === 0) document.delete('vars')
  return document
}

/** Returns the hosts of an existing compact lab. The default hosts would move its pods, storage and registry. */
function findCompactHosts(lab: StoredLab | undefined, from: string): readonly string[] | undefined {
  if (!lab) return undefined
  const hosts = listHostFolders(stateFolder(lab.key))
    .map(folder => basename(folder))
    .sort()
  return isCompact(from, hosts) ? hosts : undefined
}

/** Reserves a lab name that is neither in use nor reserved for another inventory, whose lab may not exist yet. */
function reserveLabName(name: string, inventory: string, shipped: readonly string[]): string {
  const folder = `${labsFolder()}-names`
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
  } catch (error) {
    throw fileUnwritable(folder, error)
  }
  const taken = [...shipped, ...listKeys().map(key => key.split('.')[0])]
  for (let number = 1; ; number++) {
    const suffix = number === 1 ? '' : `-${number}`
    const lab = name.slice(0, 20 - suffix.length) + suffix
    if (taken.includes(lab)) continue
    const reservation = join(folder, lab)
    if (!existsSync(reservation)) createFiles([[reservation, inventory]])
    if (readStored(reservation) === inventory) return lab
  }
}
