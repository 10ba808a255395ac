import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Command, Option } from 'commander'
import { parseDocument, stringify } from 'yaml'
import { exitCode, fileUnwritable, usageError } from '../engine/errors.ts'
import { calledAs } from '../engine/inventory/called-as.mjs'
import { commandFor } from '../engine/inventory/command-for.ts'
import { stateFolder } from '../engine/play/folders.ts'
import { quietly } from '../engine/play/read-arguments.mjs'
import { cannotBe } from '../engine/provider/local/preflight.ts'
import { counted } from '../engine/report/text.ts'
import { isFolder } from '../kube/images/context.ts'
import { failedReading } from '../kube/manifest/read/reading.ts'
import { projectInventory } from '../lab/inventory/default-inventory.ts'
import { isReservedName } from '../lab/inventory/lab-apps.ts'
import { noManifests, readObjects, writeDeployment, writePath } from '../roles/apps/app.ts'
import { checkBuild, discoverImages } from '../roles/apps/builds.ts'
import { type FoundDockerfile, findContext, findDockerfiles } from '../roles/apps/dockerfiles.ts'
import { findDeployments } from '../roles/apps/project.ts'
import { type Container, containersIn, keyFor } from '../roles/systems/images.ts'
import { asProgram } from './program.ts'

const about = {
  examples: [
    '                         for the project in this folder',
    '--from single            with one local host; small: in a Docker of 4 GiB',
    '--from ec2               with hosts on AWS',
    '../shop --out shop.yaml  for another folder',
  ],
  exits: [0, 64],
  uses: [],
} as const

const inventories = fileURLToPath(new URL('../inventory', import.meta.url))

/** Main program of scripts/init.mjs. Returns its exit status. */
export function initProgram(args: readonly string[]): Promise<number> {
  const shipped = readdirSync(inventories).flatMap(file => /^(.+)\.yaml$/.exec(file)?.[1] ?? [])
  // As a plain `up` chooses.
  const usual = cannotBe() === undefined ? 'local' : 'docker'
  const program = quietly(new Command(calledAs('init')))
    .description("Writes an inventory that runs a project: it finds the project's manifests and Dockerfiles.")
    .argument('[folder]', 'the project', '.')
    .addOption(new Option('--from <inventory>', 'take the hosts of this inventory').choices(shipped).default(usual))
    .option('--out <file>', 'the file to write, which must not exist yet', projectInventory)
  return asProgram(program, about, args, async () => {
    const { from, out } = program.opts<{ from: string; out: string }>()
    const root = resolve(program.args[0] ?? '.')
    if (!isFolder(root)) throw usageError({ message: `There is no folder ${root}`, next: "Name the project's folder." })
    if (existsSync(out))
      throw usageError({ message: `${out} exists already`, next: 'Delete it, or name another file with --out.' })
    const name = nameAfter(root)
    const entry = await writeEntry(name, root, dirname(resolve(out)))
    const apps = ['apps:', `  ${name}:`, ...entry.map(line => `    ${line}`), ''].join('\n')
    try {
      writeFileSync(out, writeLab(from, name) + apps, { flag: 'wx' })
    } catch (error) {
      throw fileUnwritable(out, error)
    }
    const lab = out === projectInventory ? {} : { asked: { inventory: /[/.]/.test(out) ? out : `./${out}` } }
    console.log(`Wrote ${out}, with the hosts of the inventory ${from} and this app:\n\n${apps}`)
    console.log(`See the plan:  ${commandFor(lab, 'up', '--check')}\nRun it:        ${commandFor(lab, 'up')}`)
    return exitCode.done
  })
}

/** A name for both the lab and the app, with room for a number after it. */
function nameAfter(folder: string): string {
  const plain = basename(folder).normalize('NFD').replace(/\p{M}/gu, '').toLowerCase()
  const dashed = plain.replace(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '')
  const name = /^.{0,16}[^-](?=-|$)/.exec(dashed)?.[0] ?? (dashed.slice(0, 17) || 'app')
  return isReservedName(name) ? `${name}-app` : name
}

/** A shipped inventory without its sample application, and with a name that no lab of this user has. */
function writeLab(from: string, name: string): string {
  const text = readFileSync(join(inventories, `${from}.yaml`), 'utf8')
  const document = parseDocument(
    text.replace(/^(#.*\n)+/, '# The fields of `apps`: node_modules/andamio/docs/guides/apps.md\n'),
  )
  let lab = name
  for (let number = 2; lab === 'lab' || existsSync(stateFolder(lab)); number++) lab = `${name}-${number}`
  document.set('lab', lab)
  if (document.hasIn(['vars', 'file-manager'])) document.deleteIn(['vars', 'file-manager'])
  if (Object.keys(document.toJS().vars ?? {}).length === 0) document.delete('vars')
  return document.toString({ lineWidth: 0 })
}

/** The lines of the app's entry. Of several candidates the likeliest is chosen, and the others are comments. */
async function writeEntry(name: string, root: string, base: string): Promise<readonly string[]> {
  const { choices, skipped } = findDeployments(root)
  const [chosen, ...others] = choices
  if (!chosen) throw noManifests(root)
  const { objects, mistakes } = await readObjects(name, chosen, console.error)
  if (mistakes.length > 0)
    console.error(`The manifests have ${counted(mistakes.length, 'mistake')}: the plan lists them.`)
  return [
    `folder: ${writePath(root, base)}`,
    writeDeployment(chosen, base),
    ...others.map(other => `# or ${writeDeployment(other, base)}`),
    ...skipped.map(path => `# left out: ${writePath(path, base)}`),
    ...writeImages(
      objects.flatMap(({ object }) => containersIn(object)),
      root,
      base,
    ),
  ]
}

const scalar = (text: string): string => (/^[\w./-]+$/.test(text) ? stringify(text).trim() : JSON.stringify(text))

function writeImages(containers: readonly Container[], root: string, base: string): readonly string[] {
  const found = discoverImages(root, containers)
  const builds: string[] = []
  const comments: string[] = []
  const pull: string[] = []
  for (const [key, files] of found) {
    const lines = files.flatMap(file => {
      try {
        return writeBuild(key, file, root, base)
      } catch (error) {
        for (const { message, cause } of failedReading(error).mistakes)
          comments.push(`# cannot build ${writePath(file.path, base)}: ${cause ?? message}`)
        return []
      }
    })
    builds.push(...lines.map((line, index) => (index === 0 ? `  ${line}` : `  # or ${line}`)))
    // A name without an account is in no registry: the plan then says what its build lacks.
    if (lines.length === 0 && /^[\w.-]+\//.test(key)) pull.push(key)
  }
  const matched = [...found.values()].flat().map(({ path }) => path)
  const unused = findDockerfiles(root).filter(({ path }) => !matched.includes(path))
  const pulled = new Set(containers.map(({ image }) => image).filter(image => !keyFor(image, [...found.keys()])))
  return [
    ...(builds.length > 0 ? ['images:', ...builds] : []),
    ...comments,
    ...(pull.length > 0 ? [`pull: [${pull.map(scalar).join(', ')}]`] : []),
    ...(pulled.size > 0
      ? [`# pulled, without a Dockerfile here: ${[...pulled].map(image => image.trim()).join(', ')}`]
      : []),
    ...unused.map(({ path }) => `# fits no image: ${writePath(path, base)}`),
  ]
}

function writeBuild(key: string, file: FoundDockerfile, root: string, base: string): string {
  const folder = findContext(file, root)
  checkBuild(key, { name: key, folder, dockerfile: file.path })
  const [context, dockerfile] = [writePath(folder, base), scalar(relative(folder, file.path))]
  return `${scalar(key)}: ${dockerfile === 'Dockerfile' ? context : `{ context: ${context}, dockerfile: ${dockerfile} }`}`
}
