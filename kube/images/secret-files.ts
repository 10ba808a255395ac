// Keeps secret files out of registries other than the lab's own. What a `COPY` of the last stage takes is known before
// the build. The built layers show the rest, such as what came through another stage, or what a `RUN` has written.
import { lstatSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { list, type ReadEntry } from 'tar'
import * as z from 'zod'
import { fromTarFile } from '../../engine/archive/read-tar.ts'
import {
  findGitFolder,
  hasSecretContent,
  isExample,
  isInPackage,
  isSecretFile,
  maxSecretBytes,
  readSmallFile,
} from '../../engine/archive/secret-files.ts'
import { type AndamioError, usageError } from '../../engine/errors.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { displayPath } from '../../engine/state/text-file.ts'
import type { Blob, Image } from '../registry/oci-layout.ts'
import { type ImageContext, isBundled, readBuild } from './context.ts'
import { selectCopied } from './context-files.ts'
import { contextSources, type Instruction, isWithin, readFrom } from './dockerfile.ts'

/** What the entries of a lab's apps say about files. All paths are absolute. */
export interface SecretRules {
  /** The files of `secrets`, and of kustomize's `secretGenerator`. */
  readonly secretFiles: readonly string[]
  /** Files and folders, of this machine or of an image, that may leave the lab. */
  readonly publicFiles: readonly string[]
}

export const noSecretRules: SecretRules = { secretFiles: [], publicFiles: [] }
export const secretRulesFact = defineFact<SecretRules>('secret files')

const isAllowed = (path: string, { publicFiles }: SecretRules): boolean =>
  publicFiles.some(allowed => isWithin(path, allowed))

const isDeclaredSecret = (path: string, { secretFiles }: SecretRules): boolean =>
  secretFiles.includes(path) &&
  statSync(path, { throwIfNoEntry: false })?.isFile() === true &&
  hasSecretContent(path, readSmallFile(path))

/** The absolute paths of the secret files and `.git` folders among these files of a build context. */
function findInContext(folder: string, files: readonly string[], rules: SecretRules): readonly string[] {
  const found = files.flatMap(file => {
    const path = join(folder, file)
    const git = findGitFolder(`/${file}`)
    if (git) return join(folder, git)
    if (!lstatSync(path, { throwIfNoEntry: false })?.isFile()) return []
    if (isDeclaredSecret(path, rules)) return path
    return !isInPackage(`/${file}`) && isSecretFile(`/${file}`, readSmallFile(path)) ? path : []
  })
  return [...new Set(found)]
}

/** The absolute paths of those files of a build context that are secret, and not listed under `publicFiles`. */
export const findSecretFiles = (folder: string, files: readonly string[], rules: SecretRules): readonly string[] =>
  findInContext(folder, files, rules).filter(path => !isAllowed(path, rules))

/** The instructions whose layers the image has: those of its last stage, and of the stages that it is built on. */
export function listFinalInstructions(image: ImageContext): readonly Instruction[] {
  const instructions: Instruction[] = []
  let wanted: string | undefined
  for (const stage of readBuild(image, image.platform).stages.toReversed()) {
    const [from, ...rest] = stage.instructions
    if (!from || (wanted !== undefined && stage.name !== wanted)) continue
    instructions.unshift(...rest)
    wanted = readFrom(from, image.dockerfile).image.toLowerCase()
  }
  return instructions
}

const isCopy = ({ name }: Instruction): boolean => name === 'COPY' || name === 'ADD'

/** `contextSources` also gives `.` for a source that only the build knows. */
const listCertainSources = (instruction: Instruction): readonly string[] =>
  !isCopy(instruction) || instruction.text.includes('--exclude')
    ? []
    : contextSources(instruction).filter(source => source !== '.' || /(^|[\s"])\.[\s"]/.test(instruction.text))

/** Throws `image-holds-secret` if it is certain before their builds that these images would hold a secret file. */
export function assertNoSecretCopied(
  images: readonly (readonly [image: ImageContext, registry: string])[],
  rules: SecretRules,
): void {
  const leaks = images.flatMap(([image, registry]) => {
    if (image.saved || isBundled(image.dockerfile)) return []
    const copied = selectCopied(image.files, listFinalInstructions(image).flatMap(listCertainSources))
    const paths = findSecretFiles(image.folder, copied, rules)
    return paths.length > 0 ? { image, registry, paths: paths.map(path => displayPath(path, process.cwd())) } : []
  })
  if (leaks.length > 0) throw secretFilesError(leaks)
}

const imageHistory = z.object({
  history: z.array(z.object({ created_by: z.string().default(''), empty_layer: z.boolean().optional() })).default([]),
})

/** Builders add these to a history, and leave them out of it. */
const addedInstruction = /^(\/bin\/sh -c #\(nop\) +)?(ARG|LABEL)\b/

/**
 * The layers that are not those of the base image. An image's history has one entry for each instruction. Where it is
 * unknown which of them are the project's, as in an archive or after `ONBUILD`, all layers count.
 */
export function selectOwnLayers<Layer>(
  image: ImageContext,
  config: string,
  layers: readonly Layer[],
): readonly Layer[] {
  if (image.saved || image.bases.some(({ written }) => written.includes('onbuild'))) return layers
  const instructions = listFinalInstructions(image).filter(({ name }) => !addedInstruction.test(name))
  if (!instructions.some(isCopy) || instructions.some(({ name }) => name === 'ONBUILD')) return layers
  const { history } = imageHistory.parse(JSON.parse(config))
  const entries = history.flatMap(({ created_by }, index) => (addedInstruction.test(created_by) ? [] : index))
  const ofBase = history.slice(0, entries.at(-instructions.length) ?? 0)
  return layers.slice(ofBase.filter(({ empty_layer }) => !empty_layer).length)
}

/** The contents of the project's secret files, by which a layer's files are recognized under any name. */
function readKnownSecrets({ folder, files }: ImageContext, rules: SecretRules) {
  const declared = rules.secretFiles.filter(path => isDeclaredSecret(path, rules))
  return [...new Set([...declared, ...findInContext(folder, files, rules)])].flatMap(path => {
    // `COPY * .` copies the content of a folder without its name.
    const file = basename(path) === '.git' ? join(path, 'config') : path
    const exists = statSync(file, { throwIfNoEntry: false })?.isFile()
    return exists ? { path, content: readFileSync(file), isAllowed: isAllowed(path, rules) } : []
  })
}

/** Throws `image-holds-secret` if one of these tar files has a secret file, even one that a later layer deletes. */
export async function assertNoSecretInLayers(
  image: ImageContext,
  layerFiles: readonly string[],
  registry: string,
  rules: SecretRules,
): Promise<void> {
  const known = readKnownSecrets(image, rules)
  const isGitAllowed = rules.publicFiles.some(path => basename(path) === '.git')
  const paths = new Set<string>()
  function judge(path: string, content: Buffer | undefined): void {
    const originals = known.filter(secret => content?.equals(secret.content))
    if (originals.some(({ isAllowed }) => isAllowed)) return
    const small = content && content.length <= maxSecretBytes ? content : undefined
    // An example may have the same content as the file that was copied from it.
    if ((originals.length > 0 && !isExample(path)) || isSecretFile(path, small)) paths.add(path)
  }
  async function onEntry(entry: ReadEntry): Promise<void> {
    const path = join('/', entry.path)
    if (!/File$/.test(entry.type) || isAllowed(path, rules)) return
    const git = findGitFolder(path)
    if (git) {
      if (!isGitAllowed) paths.add(git)
    } else if (entry.size <= maxSecretBytes || known.some(({ content }) => content.length === entry.size))
      judge(path, Buffer.from(await entry.arrayBuffer()))
    else judge(path, undefined)
  }
  for (const file of layerFiles) await list({ ...fromTarFile(file), onEntry })
  if (paths.size > 0) throw secretFilesError([{ image, registry, paths: [...paths] }])
}

/** Throws `image-holds-secret` if the project's own layers of a built image have a secret file. */
export async function assertNoSecretInImage(
  image: ImageContext,
  { blobs: [config, ...layers] }: Image,
  registry: string,
  rules: SecretRules,
): Promise<void> {
  if (!config || isBundled(image.dockerfile)) return
  const own = selectOwnLayers(image, readFileSync(fileOf(config), 'utf8'), layers)
  await assertNoSecretInLayers(image, own.map(fileOf), registry, rules)
}

function fileOf(blob: Blob): string {
  if ('file' in blob) return blob.file
  throw new Error(`${blob.digest} is not in a file, and cannot be inspected`)
}

interface Leak {
  readonly image: ImageContext
  readonly registry: string
  readonly paths: readonly string[]
}

const maxListed = 8

function secretFilesError(leaks: readonly Leak[]): AndamioError {
  const unique = (values: readonly string[]): readonly string[] => [...new Set(values)]
  const show = (paths: readonly string[]): string =>
    paths.slice(0, maxListed).join(', ') + (paths.length > maxListed ? `, and ${paths.length - maxListed} more` : '')
  const names = unique(leaks.map(({ image }) => image.name))
  const registries = unique(leaks.map(({ registry }) => registry)).join(' and ')
  const sources = leaks.map(({ image }) => displayPath(image.saved?.archive ?? image.dockerfile, process.cwd()))
  return usageError({
    code: 'image-holds-secret',
    message: `Secret files would go to ${registries} in the image${names.length > 1 ? 's' : ''} ${names.join(', ')}`,
    place: unique(sources).join(', '),
    cause: unique(leaks.map(({ image, paths }) => `${image.name} has ${show(paths)}`)).join('\n'),
    next: "List them in the build context's .dockerignore, and give pods what they need through the app's `secrets`. If everybody may read a file, list its path under the app's `publicFiles`. If they were pushed before, change their passwords and keys.",
  })
}
