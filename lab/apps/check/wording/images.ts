/** The sentences for programs that cannot start, and for images that cannot be pulled. */
import { basename } from 'node:path'
import { quote } from '../../../../engine/shell/quote.ts'
import { nearestImage } from '../../../../kube/images/base-images.ts'
import { registryOf } from '../../../../kube/images/build-failures.ts'
import { architectureIn } from '../../../../kube/images/platform.ts'
import { indexBy } from '../../../../kube/manifest/catalog.ts'
import { repositoryOf } from '../../../../kube/systems/images.ts'
import type { Table, Texts } from './table.ts'

/** An image that a container or a Dockerfile names, and that the app does not build. */
export interface ImageUse {
  /** The image name as written in the manifest or Dockerfile. */
  readonly written: string
  /** The fully qualified image name. */
  readonly reference: string
  /** For a base image: the Dockerfile that names it, and the place of its `FROM`. */
  readonly dockerfile?: string
  readonly place?: string
}

export const namesOf = (uses: readonly ImageUse[]): string =>
  [...new Set(uses.map(({ written }) => written))].join(', ')

/** A program, and what starts it: a `RUN` instruction, the image, or the container's own command. */
export interface Start {
  readonly program: string
  readonly by: 'build' | 'container' | { readonly image: string }
}

function starts(id: string, { program, by }: Start): string {
  if (by === 'build') return `The build runs ${program}`
  return `${by === 'container' ? id : `The image ${by.image}`} starts ${program}`
}

/** `copiedAt` is the place of the `COPY`. */
type Copied = Start & Texts<'source' | 'copiedAt'>

type Uses = { readonly uses: readonly ImageUse[] } & Texts<'why'>

const registriesOf = (uses: readonly ImageUse[]): string =>
  [...new Set(uses.map(use => registryOf(use.reference)))].join(', ')

/** What works without a registry: the mirror's base images in Dockerfiles, and archives in pods. */
function listAlternatives(uses: readonly ImageUse[], app: string): readonly string[] {
  const [bases, podImages] = [uses.filter(use => use.dockerfile), uses.filter(use => !use.dockerfile)]
  const baseAdvice = [...indexBy(bases, use => [nearestImage(use.reference)])].map(([nearest, groupUses]) =>
    nearest
      ? `write \`FROM ${nearest}\`, the closest mirrored image, at ` +
        [...new Set(groupUses.map(({ place }) => place))].join(', ')
      : `the mirror has nothing like ${namesOf(groupUses)}: start \`FROM debian:13\` and install what you need`,
  )
  const others = [...indexBy(podImages, use => [nearestImage(use.reference)])].map(([nearest, groupUses]) => {
    const key = repositoryOf(groupUses[0]?.written ?? '')
    return nearest
      ? `build ${namesOf(groupUses)} \`FROM ${nearest}\`, the closest mirrored image, under apps.${app}: ` +
          `\`images: { ${key}: FOLDER }\``
      : `take ${namesOf(groupUses)} from \`docker save\`, under apps.${app}: \`images: { ${key}: { archive: FILE } }\``
  })
  return [...baseAdvice, ...others]
}

const onOtherHosts = (architecture: string): string =>
  architecture === 'amd64'
    ? 'use x86-64 hosts: `init --from academy`, or `--from ec2`, which costs money'
    : `use ${architecture} hosts`

export const imageWordings = {
  'foreign-platform': (
    _,
    { wanted, nodes, isCertain }: Texts<'wanted' | 'nodes'> & { readonly isCertain: boolean },
  ) => [
    `This stage is for ${wanted}, but the nodes are ${nodes} and ${isCertain ? 'have no' : 'may have no'} emulator`,
    `Remove \`--platform\`, or ${onOtherHosts(architectureIn(wanted))}. ` +
      (isCertain
        ? 'With Docker Desktop, the hosts of `init --from docker` emulate it.'
        : 'Or install qemu-user-static on the machine that runs the hosts.'),
  ],
  'foreign-program': (_, facts: Texts<'source' | 'architecture' | 'platform'> & { readonly nodesRunIt: boolean }) => [
    `${facts.source} is a program for ${facts.architecture}, but its image is built for ${facts.platform}`,
    facts.nodesRunIt
      ? `Write \`FROM --platform=linux/${facts.architecture}\` in its stage: the nodes can run that.`
      : `Compile it for ${architectureIn(facts.platform)}, or ${onOtherHosts(facts.architecture)}.`,
  ],
  'program-elsewhere': (id, facts: Start & Texts<'actual'>) => [
    `${starts(id, facts)}, but has that file at ${facts.actual}`,
    `Start ${facts.actual}, or change WORKDIR.`,
  ],
  'no-files': (id, facts: Start) => [
    `${starts(id, facts)}, but its Dockerfile adds no file`,
    `Copy the program into it, above this line: \`COPY FILE ${facts.program}\``,
  ],
  'not-executable': (id, facts: Copied) => [
    `${starts(id, facts)}, but ${facts.source} is not executable`,
    `Run \`chmod +x ${quote(facts.source)}\`, or write \`COPY --chmod=755\` at ${facts.copiedAt}.`,
  ],
  'program-is-folder': (id, facts: Copied & { readonly holdsDockerfile: boolean }) => [
    `${starts(id, facts)}, which is a folder: ${facts.copiedAt} copies ${facts.source}`,
    facts.holdsDockerfile
      ? `Make ${facts.source} the image's \`context\` under \`images:\`, and build the program into that folder.`
      : 'Copy the program in place of the folder, or start the program in it.',
  ],
  'program-copied-elsewhere': (id, facts: Copied & Texts<'actual'>) => {
    const { program, source, copiedAt, actual } = facts
    const verb = basename(actual) === basename(source) ? 'copies' : 'renames'
    return [
      `${starts(id, facts)}, but ${copiedAt} ${verb} ${source} to ${actual}`,
      `Start ${actual}, or copy it to ${program.includes('/') ? program : `/usr/local/bin/${program}`}.`,
    ]
  },
  'not-in-scratch': (id, facts: Start & Texts<'dockerfile'>) => [
    `${starts(id, facts)}, which is not in the image: ${facts.dockerfile} begins \`FROM scratch\`, and does not copy it`,
    /(^|\/)(ba)?sh$/.test(facts.program)
      ? 'Start the program without a shell, as in `CMD ["/server"]`, or use a base image such as debian:13-slim.'
      : 'Start a program that the Dockerfile copies, or copy this one.',
  ],
  'no-local-registry': (_, { image, registry, app }: Texts<'image' | 'registry' | 'app'>) => [
    `${image} cannot be pulled: nothing builds it, and no node has a registry at ${registry}`,
    `Build it under apps.${app}: \`images: { ${JSON.stringify(repositoryOf(image))}: FOLDER }\``,
  ],
  'few-pulls-left': (
    _,
    { uses, left, needed }: Pick<Uses, 'uses'> & { readonly left: number; readonly needed: number },
  ) => [
    `The rate limit of ${registriesOf(uses)} has too few pulls left for ${namesOf(uses)}: ${left} of ${needed}`,
    'Set a login or a mirror in upstream.registries (docs/guides/network.md), or run the command later.',
  ],
  'registry-unknown': (_, { uses, why }: Uses) => [
    `It is unknown whether ${namesOf(uses)} can be pulled from ${registriesOf(uses)}: ${why}`,
    'If a pull fails, see docs/guides/network.md.',
  ],
  'registry-unreachable': (_, { uses, why, app }: Uses & Texts<'app'>) => [
    `${namesOf(uses)} cannot be pulled: this machine does not reach ${registriesOf(uses)} (${why})`,
    ['Connect to the internet, or work offline:', ...listAlternatives(uses, app)].join('\n- '),
  ],
  'other-architecture': (
    _,
    { image, architectures }: Texts<'image'> & { readonly architectures: readonly string[] },
  ) => [
    `The image ${image} exists only for ${architectures.join(', ')}`,
    'Use another image, or hosts of that architecture.',
  ],
  'no-such-image': (
    _,
    { use, app, isPrivate }: Texts<'app'> & { readonly use: ImageUse; readonly isPrivate: boolean },
  ) => {
    const build = `, or build it under apps.${app}: \`images: { ${repositoryOf(use.written)}: FOLDER }\``
    return [
      `${registryOf(use.reference)} has no ${isPrivate ? 'public ' : ''}image ${use.written}`,
      `Correct its name or tag${isPrivate ? ', add `imagePullSecrets`' : ''}${use.dockerfile ? '.' : build}`,
    ]
  },
} satisfies Table
