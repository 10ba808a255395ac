/** A draft of the entries of `apps`. Paths are absolute. */
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { listAddressUses } from '../check/old-addresses.ts'
import type { Guess } from '../guesses.ts'
import type { Answer } from './answers.ts'
import type { Part } from './deployment-choice.ts'

export type LabAddresses = Parameters<typeof listAddressUses>[2]

export interface Draft {
  /** `lines` are the YAML below `apps:`. */
  format(lab: LabAddresses): {
    readonly lines: readonly string[]
    readonly warnings: readonly string[]
    readonly guesses: readonly Guess[]
  }
  readonly objects: readonly AnyObject[]
  readonly hasBuilds: boolean
  /** One for each entry; none for a Compose file. */
  readonly parts: readonly Part[]
  /** Builds that cannot succeed, of images that a registry may have. */
  readonly failingBuilds: readonly FailingBuild[]
  /** The Dockerfiles that fit no image. */
  readonly unusedDockerfiles: readonly string[]
  /** Services of a Compose file that became Deployments, although their programs may end. */
  readonly possibleJobs?: readonly { readonly service: string; readonly isNeeded: boolean }[]
  /** Files to write, by their paths. */
  readonly files?: ReadonlyMap<string, string>
  /** Arguments of `forward` that give the app the local ports that it has under Compose. */
  readonly forwards?: readonly string[]
}

export interface FailingBuild {
  /** As `pull` would name the image. */
  readonly key: string
  readonly context: string
  /** `api/Dockerfile:3: what is wrong`. */
  readonly cause: string
  /** The entry offers a `prebuild` for it. */
  readonly hasPrebuild: boolean
}

/** Writes no file. */
export type Drafter = (answers: readonly Answer[]) => Promise<Draft>
