/** What `init` could not know for certain, as `init --json` prints it and `grade` reads it. */

export interface Guess {
  readonly kind: GuessKind
  /** The path, image, address or value that the guess is about. */
  readonly subject: string
  /** The alternative, target or cause, for the kinds that have one. */
  readonly detail?: string
}

export type GuessKind =
  /** Another way to deploy the project has mistakes, so it could not be compared. */
  | 'unreadable-alternative'
  /** The chosen manifests need a download that failed. */
  | 'failed-download'
  | 'alternative'
  | 'left-out'
  /** A manifest that has an object which the app needs. */
  | 'added-file'
  | 'joined-folders'
  | 'variant'
  | 'nfs-variant'
  /** An image and a Dockerfile were both left over. */
  | 'leftover-dockerfile'
  | 'several-dockerfiles'
  | 'build-options'
  | 'unused-dockerfile'
  | 'context'
  | 'replacement'
  | 'address-with-two-uses'
  | 'broker'
  | 'release'
  | 'namespace'
  | 'node-label'
  /** A setting of a Compose file that the manifests lack. */
  | 'dropped-setting'
