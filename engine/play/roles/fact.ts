import type { RoleFacts } from '../../resource/facts.ts'
import type { HostFacts } from '../../resource/host.ts'

/** The name of a value that a step provides to later steps and roles, with the type of that value. */
export type Fact<T> = string & { readonly valueType?: T }

export const defineFact = <T>(name: string): Fact<T> => name

// These are known once the host answers.
export const hostFact = (host: string): Fact<RoleFacts> => `facts of ${host}`
export const osFact = (host: string): Fact<HostFacts['os']> => `os of ${host}`
export const addressesFact = (host: string): Fact<readonly string[]> => `addresses of ${host}`
