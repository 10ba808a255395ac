/** Advice on an app's entry, files and builds, as data. check/wording/warnings.ts has the sentences. */

type Texts<Name extends string> = Readonly<Record<Name, string>>
type Lists<Name extends string> = Readonly<Record<Name, readonly string[]>>

/** The facts of each kind. Paths are as they are printed, and a `fix` is YAML for the app's entry. */
export interface WarningFacts {
  /** From the reader of manifests, which systems share. */
  'manifest-note': Texts<'place' | 'message'>
  'misnamed-file': Texts<'message' | 'next'>
  'env-line-without-value': Texts<'place'>
  'env-unset': Texts<'place' | 'variable'>
  'address-with-two-uses': Texts<'place' | 'text' | 'target' | 'needed'> & {
    readonly variable: string | undefined
    /** Undefined if no port separates the uses. */
    readonly fix: string | undefined
  }
  'archive-of-other-name': Texts<'archive' | 'key'> & Lists<'tags'>
  'merged-tags': Lists<'images'>
  'unbuilt-image': Texts<'place' | 'image' | 'key' | 'fix'> & { readonly sign: SignOfOwnImage }
  'unused-dockerfile': Texts<'dockerfile'> & { readonly candidate: Texts<'image' | 'fix'> | undefined }
  'dropped-build-options': Texts<'place' | 'image' | 'fix'> & Lists<'args'> & { readonly target: string | undefined }
  'unmatched-copy': Texts<'place' | 'context'> & Lists<'sources'>
  'unset-args': { readonly first: UnsetArg; readonly others: readonly UnsetArg[] }
  'unexposed-port': Texts<'place' | 'port' | 'exposedAt' | 'exposed'>
  'outdated-copy': Texts<'dockerfile' | 'original'>
  'outdated-program': Texts<'source' | 'program' | 'run' | 'place' | 'fix'>
  'shared-output': Texts<'place' | 'output' | 'overwrittenAt'>
  'prebuild-of-submission': unknown
  'no-service': Texts<'workload'>
  'no-shared-storage': Texts<'owner'>
  'ignored-annotations': Texts<'ingress'> & Lists<'annotations'>
  'redirect-without-tls': Texts<'ingress'>
}

type UnsetArg = Texts<'place' | 'name' | 'key'>

/** Why an image that nothing builds seems to be the project's own. */
export type SignOfOwnImage = 'never pulled' | 'local name' | Texts<'dockerfile'> | Texts<'sibling'>

export type Warning<Kind extends keyof WarningFacts = keyof WarningFacts> = {
  [Each in Kind]: { readonly kind: Each } & WarningFacts[Each]
}[Kind]
