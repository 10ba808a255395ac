/** One entry of an inventory's `apps`, in its long form: docs/guides/apps.md. */
export interface AppEntry {
  /** Searched for manifests and images that the other fields do not specify. */
  readonly folder?: string | undefined
  readonly manifests?: readonly string[] | undefined
  /** kustomize's `--load-restrictor`. */
  readonly loadRestrictor?: string | undefined
  readonly chart?: string | undefined
  /** The chart's `.Release.Name`. Defaults to the name of the app. */
  readonly release?: string | undefined
  readonly repository?: string | undefined
  readonly version?: string | undefined
  readonly values?: Readonly<Record<string, unknown>> | undefined
  readonly valuesFiles?: readonly string[] | undefined
  readonly namespace?: string | undefined
  readonly images?: Readonly<Record<string, ImageEntry | ArchiveEntry>> | undefined
  /** Commands that run on this machine, in order, before the images are built. */
  readonly prebuild?: readonly PrebuildEntry[] | undefined
  /** Requests and commands that decide whether the app works, as they are written. */
  readonly test?: readonly unknown[] | undefined
  /** Files, folders and patterns that the app's programs reload. `--watch` writes them into the running containers. */
  readonly sync?: readonly string[] | undefined
  /** Images that are not built, even if the folder has a Dockerfile for them. */
  readonly pull?: readonly string[] | undefined
  readonly requires?: readonly string[] | undefined
  readonly secrets?: Readonly<Record<string, DataEntry>> | undefined
  readonly configMaps?: Readonly<Record<string, DataEntry>> | undefined
  /**
   * Literal texts of an earlier cluster, each with what takes its place: `storage`, `public`, `host/NAME`,
   * `service/NAME`, `text/TEXT`, or `keep`.
   */
  readonly replace?: Readonly<Record<string, string>> | undefined
  /** The Service with which the app's servers register the `public` address, or false if there is none. */
  readonly broker?: string | false | undefined
  /** Pushes the built images, or the listed ones, under the names that the manifests give them. */
  readonly publish?: boolean | readonly string[] | undefined
  /** Files that look secret, but may leave the lab in an image. An absolute path may also be one inside the image. */
  readonly publicFiles?: readonly string[] | undefined
  /** Objects to leave out, as `Kind` or `Kind/name`. */
  readonly omit?: readonly string[] | undefined
  /** The controller that the app's Ingress objects are written for. */
  readonly ingress?: 'nginx' | 'traefik' | undefined
}

/** The sources of a Secret or ConfigMap. */
export interface DataEntry {
  readonly envFile?: readonly string[] | undefined
  /** Files and folders, or files by key. `FILE.age#NAME` is one value of an encrypted file. */
  readonly files?: readonly string[] | Readonly<Record<string, string>> | undefined
  readonly namespace?: string | undefined
  readonly type?: string | undefined
}

/** A command such as `go build`. Its paths are relative to the inventory. */
export interface PrebuildEntry {
  /** A script for bash. */
  readonly run: string
  /** Defaults to the app's `folder`, or else to the folder of the inventory. */
  readonly cwd?: string | undefined
  /** The files and folders that it reads. */
  readonly sources: readonly string[]
  /** The files and folders that it writes. */
  readonly creates: readonly string[]
}

export interface ImageEntry {
  readonly context: string
  /** Relative to the context, as in Compose. */
  readonly dockerfile?: string
  readonly target?: string
  readonly args?: Readonly<Record<string, string>>
}

/** An image from `docker save`. */
export interface ArchiveEntry {
  readonly archive: string
}
