import { defineFact } from '../../engine/play/roles/fact.ts'

/** The platform that images are built for, such as `linux/amd64`. */
export const platformFact = defineFact<string>('platform')

const goNames: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' }

/** `aarch64` -> `linux/arm64`. */
export const platformFor = (architecture: string): string => `linux/${goNames[architecture] ?? architecture}`
