// ~/.aws/credentials as people save it after pasting from a web page, such as that of AWS Academy.
import { readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { usageError } from '../../engine/errors.ts'
import { findMisnamed } from '../../engine/inventory/near-names.ts'
import { decodeTextFile } from '../../engine/state/text-file.ts'

interface Keys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
}

const credentialsFile = (): string => process.env.AWS_SHARED_CREDENTIALS_FILE || join(homedir(), '.aws', 'credentials')

/** Empty if the file is missing or unreadable, or if the environment selects other credentials. */
function readDefaultProfileFile(): Buffer {
  const { AWS_ACCESS_KEY_ID, AWS_PROFILE } = process.env
  if (AWS_ACCESS_KEY_ID || (AWS_PROFILE && AWS_PROFILE !== 'default')) return Buffer.of()
  try {
    return readFileSync(credentialsFile())
  } catch {
    return Buffer.of()
  }
}

const withoutComments = (bytes: Buffer): string => decodeTextFile(bytes).replace(/^\s*[#;].*/gm, '')

/** The ids of all keys above the first heading and under `[default]`, in the file's order. */
const listDefaultKeyIds = (bytes: Buffer): readonly string[] =>
  withoutComments(bytes)
    .replace(/^\s*\[(?!default\])[^[]*/gim, '')
    .match(/(?<=aws_access_key_id[ \t]*=[ \t]*["']?)\w+/gi) ?? []

/** The file's only keys. Undefined if it has several, or another profile than `default`: a guess could bill the wrong account. */
function parseOnlyKeys(bytes: Buffer): Keys | undefined {
  const text = withoutComments(bytes)
  const valuesOf = (name: string): readonly string[] =>
    [...text.matchAll(new RegExp(`${name}[ \\t]*=[ \\t]*["']?([^\\s"']+)`, 'gi'))].map(([, value = '']) => value)
  const [accessKeyId, ...others] = valuesOf('aws_access_key_id')
  const [secretAccessKey] = valuesOf('aws_secret_access_key')
  const [sessionToken] = valuesOf('aws_session_token')
  if (!accessKeyId || !secretAccessKey || others.length > 0 || /\[(?!default\])/i.test(text)) return undefined
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
}

/**
 * The keys of a file that the SDK cannot read: in UTF-16, without `[default]` or line feeds, in upper case or in quotes.
 * Throws `ec2-no-credentials` if keys stand above an older `[default]`: the SDK would bill the older account.
 */
export function readPastedKeys(): Keys | undefined {
  const bytes = readDefaultProfileFile()
  if (/^[^[]*aws_access_key_id/i.test(withoutComments(bytes)) && new Set(listDefaultKeyIds(bytes)).size > 1)
    throw usageError({
      code: 'ec2-no-credentials',
      message: 'There are several sets of keys for AWS, and the first has no heading',
      place: credentialsFile(),
      next: `Delete the old keys from ${credentialsFile()}, and put [default] above the new ones.`,
    })
  const isWellFormed = /^\s*\[default\]\s*(?:$|[#;]).*(?<=\n)\s*aws_access_key_id\s*=(?!\s*["'])/ms.test(
    bytes.toString(),
  )
  return isWellFormed ? undefined : parseOnlyKeys(bytes)
}

/** Continues the cause of an error: why the file gives no credentials, or none that work. It has no value. */
export function describeFileDefect(): string {
  const file = credentialsFile()
  const misnamed = findMisnamed(dirname(file), [basename(file)])
  if (misnamed) return `; ${misnamed.path} is not read: save it as plain text named ${file}`
  const bytes = readDefaultProfileFile()
  if (new Set(listDefaultKeyIds(bytes)).size > 1)
    return `; ${file} has several sets of keys under [default], and only the last counts: delete the old ones`
  const keys = parseOnlyKeys(bytes)
  // The ids of temporary keys begin like this.
  const lacksToken = keys?.accessKeyId.startsWith('ASIA') && !keys.sessionToken
  return lacksToken ? `; ${file} has temporary keys, but no line aws_session_token` : ''
}
