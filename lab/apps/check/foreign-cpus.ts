/** Images and programs for another CPU than that of the nodes, such as a course's x86-64 programs on a MacBook. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { errorIf, type Problem, type Severity } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { architectureIn, type LinuxProgram, readLinuxProgram } from '../../../kube/images/platform.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, type Field } from '../../../kube/manifest/references.ts'
import { platformOf } from '../../../roles/images/role.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { type BuildOf, type Dockerfile, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { startsPods } from './scheduling.ts'
import { listStartedFiles } from './unrunnable-programs.ts'

/** Whether the nodes' kernel runs the programs of another architecture, through binfmt_misc. */
export type Emulation = 'present' | 'absent' | 'unknown'

export interface Nodes {
  readonly platform: string
  emulationOf(architecture: string): Emulation
}

export async function findForeignCpus(
  run: Run,
  objects: readonly Declared[],
  buildOf: BuildOf,
): Promise<readonly Finding[]> {
  const builds = objects.some(declared => containerFields(declared.object).some(one => buildOf(declared, imageOf(one))))
  if (!builds) return []
  await findPlatform(run)
  const platform = platformOf(run.view(sharedTarget))
  return compareCpus(objects, buildOf, { platform, emulationOf: other => findEmulation(run.lab.provider, other) })
}

const kernelNames: Readonly<Record<string, string>> = { amd64: 'x86_64', arm64: 'aarch64' }

/** Containers share the emulators of Docker's kernel. On a Mac, Docker Desktop, OrbStack, Colima and Podman bring one. */
function findEmulation(provider: string, architecture: string): Emulation {
  if (provider !== 'docker') return provider === 'static' ? 'unknown' : 'absent'
  const name = kernelNames[architecture] ?? architecture
  const isRegistered = [name, `qemu-${name}`].some(entry => existsSync(`/proc/sys/fs/binfmt_misc/${entry}`))
  return isRegistered || process.platform === 'darwin' ? 'present' : 'unknown'
}

export function compareCpus(objects: readonly Declared[], buildOf: BuildOf, nodes: Nodes): readonly Finding[] {
  const reported = new Set<string | undefined>()
  return objects.flatMap(declared =>
    containerFields(declared.object).flatMap(container => {
      const dockerfile = readDockerfileOf(buildOf(declared, imageOf(container)), nodes.platform)
      if (!dockerfile) return []
      const found = [...checkStages(dockerfile, nodes), ...checkPrograms(container, dockerfile, nodes)]
      return found.flatMap(({ severity, ...problem }) => {
        if (reported.has(problem.place)) return []
        reported.add(problem.place)
        const isFatal = severity === 'error' && startsPods(declared.object)
        return { ...problem, declared, path: container.path, severity: errorIf(isFatal) }
      })
    }),
  )
}

const onOtherHosts = (architecture: string): string =>
  architecture === 'amd64'
    ? 'use x86-64 hosts: `init --from academy`, or `--from ec2`, which costs money'
    : `use ${architecture} hosts`

/** Undefined if the nodes run the programs of this architecture. */
function rateArchitecture(architecture: string, nodes: Nodes): Severity | undefined {
  const native = architectureIn(nodes.platform)
  if (architecture === native || (architecture === '386' && native === 'amd64')) return undefined
  const emulation = nodes.emulationOf(architecture)
  return emulation === 'present' ? undefined : errorIf(emulation === 'absent')
}

/** A stage whose files are only copied runs nothing. */
const checkStages = ({ stages, placeOf }: Dockerfile, nodes: Nodes): readonly Problem[] =>
  stages
    .filter(stage => stage === stages.at(-1) || stage.instructions.some(({ name }) => name === 'RUN'))
    .flatMap(({ platform, instructions: [from] }): Problem | [] => {
      const severity = rateArchitecture(architectureIn(platform), nodes)
      if (!severity || !from) return []
      const isCertain = severity === 'error'
      return {
        message: `This stage is for ${platform}, but the nodes are ${nodes.platform} and ${isCertain ? 'have no' : 'may have no'} emulator`,
        next:
          `Remove \`--platform\`, or ${onOtherHosts(architectureIn(platform))}. ` +
          (isCertain
            ? 'With Docker Desktop, the hosts of `init --from docker` emulate it.'
            : 'Or install qemu-user-static on the machine that runs the hosts.'),
        severity,
        place: placeOf(from.line),
      }
    })
    .slice(-1)

interface CopiedProgram extends LinuxProgram {
  readonly source: string
  /** Of its `COPY`. */
  readonly line: number
  /** That of its stage. */
  readonly platform: string
  readonly isStarted: boolean
}

/** The programs that are started, and those that a `COPY` of the last stage names: a script may start them. */
function listPrograms(container: Field, dockerfile: Dockerfile): readonly CopiedProgram[] {
  const { build, copies, stages } = dockerfile
  const { instructions = [], platform = '' } = stages.at(-1) ?? {}
  const named = copies
    .filter(({ line }) => instructions.some(instruction => instruction.line === line))
    .flatMap(({ line, sources }) => sources.map(source => ({ source: join(build.folder, source), line, platform })))
    .filter(({ source }) => !build.generated?.includes(source))
  return [
    ...listStartedFiles(container, dockerfile).map(file => ({ ...file, isStarted: true })),
    ...named.map(file => ({ ...file, isStarted: false })),
  ].flatMap(file => {
    const program = readLinuxProgram(file.source)
    return program ? { ...file, ...program } : []
  })
}

function checkPrograms(container: Field, dockerfile: Dockerfile, nodes: Nodes): readonly Problem[] {
  const programs = listPrograms(container, dockerfile)
  const isForeign = ({ architecture, platform }: CopiedProgram): boolean => architecture !== architectureIn(platform)
  // An image with programs for several CPUs chooses among them.
  const candidates = programs.every(isForeign) ? programs : programs.filter(one => one.isStarted && isForeign(one))
  const mayHaveLibraries = dockerfile.text.includes('--add-architecture')
  return candidates.flatMap(({ architecture, isDynamic, isStarted, source, line, platform }): Problem | [] => {
    const onNodes = rateArchitecture(architecture, nodes)
    // An emulator does not bring the program's dynamic loader.
    const severity = isDynamic && !mayHaveLibraries ? 'error' : onNodes
    if (!severity) return []
    return {
      message: `${showPath(source)} is a program for ${architecture}, but its image is built for ${platform}`,
      next: onNodes
        ? `Compile it for ${architectureIn(platform)}, or ${onOtherHosts(architecture)}.`
        : `Write \`FROM --platform=linux/${architecture}\` in its stage: the nodes can run that.`,
      severity: errorIf(severity === 'error' && isStarted),
      place: dockerfile.placeOf(line),
    }
  })
}
