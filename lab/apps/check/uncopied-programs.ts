/** Program files that an image starts, but that its Dockerfile does not copy to that place. */
import { basename, join, relative, resolve } from 'node:path'
import { errorIf } from '../../../engine/errors.ts'
import type { ImageBuild } from '../../../kube/images/context.ts'
import { listContext } from '../../../kube/images/context-files.ts'
import { type Instruction, splitCopy } from '../../../kube/images/dockerfile.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { containerFields } from '../../../kube/manifest/references.ts'
import { readContainerStart } from '../read/container-start.ts'
import { type BuildOf, type Dockerfile, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { mustStart } from './scheduling.ts'

/** Official images with an operating system or a language, but no application. */
const bareImage =
  /^docker\.io\/library\/(alpine|debian|ubuntu|node|python|ruby|golang|openjdk|eclipse-temurin|amazoncorretto):(?!.*onbuild)/
const relativeProgram = /(?<=^|[\s"'])(\.\/[\w./-]+|\w[\w./-]*\.(jar|war|m?js|py|rb))(?=$|[\s"'])/

/** Containers whose image runs a program file, although the Dockerfile adds no files, or has it elsewhere. */
export const findMissingPrograms = (objects: readonly Declared[], buildOf: BuildOf): readonly Finding[] =>
  objects.flatMap(declared =>
    containerFields(declared.object).flatMap(container => {
      if (['command', 'args', 'volumeMounts'].some(field => fieldAt(container.value, [field]))) return []
      const dockerfile = readDockerfileOf(buildOf(declared, imageOf(container)))
      if (!dockerfile?.bases.every(({ reference }) => bareImage.test(reference))) return []
      const { instructions, placeOf } = dockerfile
      const addsFiles = instructions.some(({ name }) => ['COPY', 'ADD', 'RUN'].includes(name))
      const { entrypoint, cmd } = readContainerStart(container, dockerfile)
      const starts = [entrypoint, cmd].flatMap(start => start?.instruction ?? [])
      // Inline code, as in `node -e`, may name any file.
      if (starts.some(({ text }) => /[\s"]-[ce][\s"]/.test(text))) return []
      return starts.flatMap(({ text, line }): Finding | [] => {
        const [program] = relativeProgram.exec(text) ?? []
        if (!program) return []
        const at = { declared, path: container.path, place: placeOf(line) }
        const start = `The image ${imageOf(container)} starts ${program}`
        if (addsFiles) {
          // A script or an option may change the working directory first.
          const isDirect = starts.length === 1 && directStart.test(text) && !fieldAt(container.value, ['workingDir'])
          const actual = isDirect && findMisplaced(dockerfile, program)
          if (!actual) return []
          return {
            ...at,
            message: `${start}, but has that file at ${actual}`,
            next: `Start ${actual}, or change WORKDIR.`,
            severity: 'warning',
          }
        }
        return {
          ...at,
          message: `${start}, but its Dockerfile adds no file`,
          next: `Copy the program into it, above this line: \`COPY FILE ${program}\``,
          severity: errorIf(mustStart(declared.object)),
        }
      })
    }),
  )

const directStart = /^[[\s"]*((python[\d.]*|node|ruby|java|sh|bash)[\s",]+(-(u|jar)[\s",]+)?[\w./][\w./-]*\.\w+|\.\/)/

/** Commands that neither create nor move the project's own files. */
const installsOnly =
  /^\s*((python3? -m )?pip3? |apt(-get)? |apk |(npm|yarn|pnpm|bundle) (install|ci|i|cache)\b|(add)?(user|group)(add)? |ch(own|mod) |mkdir |rm )/

/** Where the image has a program that is not at its given path. Undefined if it is there, or if that is uncertain. */
function findMisplaced({ build, stages, instructions, sources }: Dockerfile, program: string): string | undefined {
  const isOpaque = ({ name, text, heredocs }: Instruction) =>
    name === 'RUN'
      ? !text.split(/&&|[;|]/).every(command => installsOnly.test(command))
      : /^(COPY|ADD|WORKDIR)$/.test(name) && (heredocs.length > 0 || /[$["']|--(?!ch|link)|:\/\/|\.t(ar|gz)/.test(text))
  if (stages.length > 1 || instructions.some(isOpaque)) return undefined
  const namesakes = listFiles(build, sources).filter(file => basename(file) === basename(program))
  const copies: string[] = []
  let folder = '/'
  for (const { name, text } of instructions) {
    if (name === 'WORKDIR') folder = resolve(folder, text.trim())
    if (name !== 'COPY' && name !== 'ADD') continue
    const { sources: paths, target: written } = splitCopy(text)
    const target = resolve(folder, written)
    if (paths.some(path => /[*?]/.test(path) && !/\.(json|txt|lock)\*?$/.test(path))) return undefined
    // A file may be copied under another name.
    if (basename(target) === basename(program)) copies.push(target)
    for (const path of paths)
      for (const file of namesakes) {
        const inside = relative(join('/', path), join('/', file))
        if (!inside.startsWith('..')) copies.push(join(target, inside || basename(file)))
      }
  }
  return copies[0] && !copies.includes(resolve(folder, program)) ? relative(folder, copies[0]) : undefined
}

function listFiles(build: ImageBuild, sources: readonly string[]): readonly string[] {
  try {
    return listContext(build, sources).filter(file => !/(^|\/)(node_modules|\.?venv)\//.test(file))
  } catch {
    // A folder that cannot be read is reported when the context is hashed.
    return []
  }
}
