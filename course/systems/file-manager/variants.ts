import { usageError } from '../../../engine/errors.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import type { CredentialsSpec, Storage } from '../../../kube/systems/system.ts'

/** Storage and size of the file manager. */
export interface Variant {
  /** Folders of manifests/, besides the shared one. */
  readonly folders: readonly string[]
  readonly replicas: number
  /** Claim for the servers' files; without one, the files are lost with the pod. */
  readonly claim?: string
  readonly storage?: Storage
  /** The files are on the storage host, and outlive every server. */
  readonly shared?: true
}

/** Folder in the storage host's export with the servers' files; the volume's claim covers the whole export. */
export const sharedFolder = 'FileManagerDir'
/** Folder on the node that stores the files of a pinned variant. */
export const localFolder = '/srv/file-manager'

export const variants: Readonly<Record<string, Variant>> = {
  basic: { folders: [], replicas: 1 },
  advanced1: {
    folders: ['file-manager/advanced1'],
    replicas: 3,
    claim: 'local-pvc',
    storage: { firstWorker: localFolder },
  },
  advanced2: {
    folders: ['file-manager/advanced2'],
    replicas: 3,
    claim: 'nfs-pvc',
    shared: true,
    storage: { shared: sharedFolder },
  },
}

/** Value in the inventory for a lab without a file manager. */
export const noVariant = 'none'

/** Undefined for `none`. Throws `file-manager-variant` for an unknown name. */
export function variantOf(name: string): Variant | undefined {
  if (name === noVariant) return undefined
  if (Object.hasOwn(variants, name)) return variants[name]
  throw usageError({
    code: 'file-manager-variant',
    message: `The file manager has no variant ${name}`,
    place: 'vars: { file-manager: { variant } }',
    next: didYouMean(name, [noVariant, ...Object.keys(variants)], 'there are'),
  })
}

/** Name in the certificate, which clients verify at every node; servers have their own token. */
export const credentials: CredentialsSpec = {
  certificate: ['file-manager.andamio.internal'],
  tokens: ['client', 'server'],
}
