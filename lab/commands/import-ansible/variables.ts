/** Decides which of the user's own variables the new inventory gets. */
import type { Json } from '../../../engine/report/events.ts'
import { isConnectionVariable } from './login.ts'
import type { AnsibleVars } from './model.ts'

/** The placeholder role for imported variables: in andamio, unlike in Ansible, every variable belongs to a role. */
export const importedRole = 'imported'

export type PlainVars = Readonly<Record<string, Json>>

export interface ImportedVars {
  readonly vars: PlainVars
  /** Names of the omitted variables, by the reason. Their values may be secret. */
  readonly omitted: ReadonlyMap<string, readonly string[]>
}

/** Later layers override earlier ones. `used` names the variables that became login settings. */
export function importVars(layers: readonly AnsibleVars[], used: ReadonlySet<string>): ImportedVars {
  const vars: [string, Json][] = []
  const omitted = new Map<string, string[]>()
  for (const [name, { value, vaulted }] of new Map(layers.flatMap(layer => [...layer]))) {
    if (isConnectionVariable(name) || used.has(name)) continue
    const reason = vaulted ? secretReason : findReasonToOmit(name, value)
    if (reason === undefined) vars.push([name, value])
    else
      omitted
        .set(reason, omitted.get(reason) ?? [])
        .get(reason)
        ?.push(name)
  }
  return { vars: Object.fromEntries(vars), omitted }
}

const secretReason = 'variables that may be secret, for `andamio secrets edit`'

const secretName =
  /pass|pwd?(?![a-z])|secret|token|key|cred|auth|priv|salt|hash|vault|psk|cookie|licen[sc]e|webhook|dsn/i
/** A password in a URL or an option, a PEM block, or a hash of crypt(3). */
const secretValue = /:\/\/[^/\s@]{1,200}@|(?:pass(?:word)?|pwd|token|secret|key)=|-----BEGIN |^\$\w{1,10}\$/i
const looksRandom = (text: string): boolean =>
  text.split(/[^A-Za-z0-9+]/).some(word => word.length >= 20 && /\d/.test(word) && /\D/.test(word))

function findReasonToOmit(name: string, value: Json): string | undefined {
  if (name === '__proto__' || /[\0-\x08\x0b-\x1f\x7f\uFFFD]/.test(typeof value === 'string' ? name + value : name))
    return 'variables with characters that an inventory cannot have'
  if (typeof value === 'string' && /\{[{%#]/.test(value)) return 'variables with templates'
  if (secretName.test(name) && value !== null && typeof value !== 'boolean') return secretReason
  if (typeof value === 'string') return secretValue.test(value) || looksRandom(value) ? secretReason : undefined
  if (value === null || typeof value !== 'object') return undefined
  return Object.entries(value)
    .map(([key, part]) => findReasonToOmit('', key) ?? findReasonToOmit(key, part))
    .find(reason => reason !== undefined)
}
