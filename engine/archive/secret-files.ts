// What a secret file is, by its name and its content. Whatever shows, publishes or uploads a user's files asks here.
import { readFileSync, statSync } from 'node:fs'
import { basename } from 'node:path'
import { parseDocument } from 'yaml'

/** No key is larger. Of a larger file, only the name counts. */
export const maxSecretBytes: number = 64 * 1024

/** Packages bring test keys, sample settings and repositories, which are public already. */
const packageFolder =
  /\/(node_modules|(site|dist)-packages|vendor|gems|pkg\/mod|\.(cargo|npm|nvm|m2|gradle|cache)(?=\/.*\/)|conda\/pkgs)\/|^\/usr\/(local\/)?(share\/(doc|cmake[^/]*|dns)|lib|go)\/|\/ssl-cert-snakeoil\.key$/

const exampleName = /[._-](example|sample|template|tpl|dist|defaults)(\.|$)|^(example|sample|template)\./i
const envName = /\.env$|^\.env\.(?!.*\b(age|enc|gpg|vault|[cm]?[jt]s|md)$)/i
const keyName = /^id_(rsa|dsa|ecdsa|ed25519)$|\.(key|p12|pfx|ppk)$|(^|[._-]|priv)key\.pem$|keystore(\.jks)?$/i
const secretPath =
  /\/(\.git-credentials|[._]netrc|\.pgpass|\.vault[-_](token|pass[^/]*)|\.aws\/credentials|\.docker\/config\.json|\.cargo\/credentials(\.toml)?|[^/]*\.tfstate(\.\d+)?(\.backup)?)$/

/** Files of settings, which are secret only with a login. A reference such as `${NPM_TOKEN}` is no login. */
const logins: readonly (readonly [path: RegExp, login: RegExp])[] = [
  [
    /\/\.(npmrc|yarnrc(\.yml)?)$/,
    /^[^#;\n]*(_auth|_password|npmAuthIdent|AuthToken)"?[ \t]*[=: ][ \t]*["']?[^\s"'$=]/im,
  ],
  [/\/\.(pypirc|my\.cnf|s3cfg)$/, /^[ \t]*(password|secret_key)[ \t]*[=:][ \t]*["']?[^\s"'$]/m],
  [/\/(\.envrc|[^/]+\.tfvars)$/, /^[^#\n=]*(pass(word|wd)?|pwd|secret|token|_key)[ \t]*=[ \t]*["']?[^\s"'$`]/im],
  [/\/(\.envrc|\.npmrc|\.pypirc|pip\.conf|[^/]+\.tfvars)$/, /^[^#;\n]*:\/\/[^\s:/@]*:[^\s/$]+@/m],
  [/\/\.m2\/settings\.xml$/, /<password>[^<${]/],
  [/\/kustomization\.ya?ml$/, /^secretGenerator:(?:\r?\n(?![a-z]).*)*?\r?\n[ -]+literals:/m],
]

/** At the start of a file, or with a key's data inside other text, such as JSON. A program may name only the header. */
const privateKey =
  /^\W*-----BEGIN [A-Z ]*PRIVATE KEY|PRIVATE KEY( BLOCK)?-----(\s|\\[rn])+[A-Za-z0-9+/]{40}|AGE-SECRET-KEY-1\w{58}/
/** Logins that are known by their form, under any name. */
const loginTexts: readonly RegExp[] = [
  // A client of a cluster, with a key as PEM in base64, or with a token.
  /client-key-data"?: *"?LS0tLS1CRUdJTi|^users:\r?\n(?:[ -].*\r?\n)*? +token: *["']?[\w.-]{20}/m,
  // A key of AWS other than those of its manuals, also as its console saves it.
  /(aws_secret_access_key *= *"?|\bA[KS]IA\w{16},)(?!\S*EXAMPLE)[a-z0-9+/]{40}/i,
  // From `docker login`.
  /^\s*\{\s*"auths"\s*:[\s\S]*?"auth"\s*:\s*"[\w+/]{8}/,
]
const publicPart = /-----BEGIN [A-Z ]*(CERTIFICATE|PUBLIC KEY)|^ssh-\w+ AAAA/

/**
 * Whether a file holds passwords or keys. `path` starts at the root of the folder or image that has the file, as in
 * `/config/.env`. `content` is undefined for a file of more than `maxSecretBytes`.
 */
export function isSecretFile(path: string, content: Buffer | undefined): boolean {
  const name = basename(path)
  const text = content && toText(content)
  if (isInPackage(path) || text?.trim() === '') return false
  if (text !== undefined && [privateKey, ...loginTexts].some(pattern => pattern.test(text))) return true
  if (isExample(path)) return false
  if (isEnvFile(path) || secretPath.test(path)) return true
  if (text === undefined) return false
  return (
    (keyName.test(name) && !isPublic(text)) ||
    logins.some(([file, login]) => file.test(path) && login.test(text)) ||
    (/\.(ya?ml|json)\b(?!\.md$)/i.test(name) && declaresSecret(text))
  )
}

/** The `content` for `isSecretFile`. One YAML file may hold a whole application, so its limit is higher. */
export const readSmallFile = (file: string): Buffer | undefined =>
  statSync(file).size > (/\.ya?ml$/.test(file) ? 2 ** 20 : maxSecretBytes) ? undefined : readFileSync(file)

/** For a file that its user calls secret: whether it is more than an example, a certificate or a public key. */
export function hasSecretContent(path: string, content: Buffer | undefined): boolean {
  const text = content && toText(content)
  return !isExample(path) && (text === undefined || (text.trim() !== '' && !isPublic(text)))
}

/** For a choice in which a doubt costs nothing, such as that between private and public storage. A name is enough. */
export const maybeSecretFile = (path: string, content: Buffer | undefined): boolean =>
  /\.(env|key|pem|p12|jks)\b|secret|passw|credential|token|key\.json|service.?account|\bid_[a-z]/i.test(path) ||
  isSecretFile(path, content)

/** The `.git` folder that a path lies in. Its history and its remotes' URLs may hold any secret. */
export const findGitFolder = (path: string): string | undefined =>
  isInPackage(path) ? undefined : /^(.*?\/\.git)\//.exec(path)?.[1]

export const isInPackage = (path: string): boolean => packageFolder.test(path)

export const isEnvFile = (path: string): boolean => envName.test(basename(path))

export const isExample = (path: string): boolean => exampleName.test(basename(path))

const isPublic = (text: string): boolean => publicPart.test(text) && !text.includes('PRIVATE KEY')

/** The patterns are ASCII, which this finds in every encoding: UTF-16 only adds zeros. */
const toText = (content: Buffer): string =>
  content
    .toString('latin1')
    .replace(/^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)/, '')
    .replaceAll('\0', '')

/** Whether a YAML or JSON document is of the kind `Secret`, and has a value that is no placeholder and not encrypted. */
function declaresSecret(text: string): boolean {
  const candidates = text.split(/^---(?=\s)/m).filter(part => /\bkind["']?\s*:\s*["']?Secret\b/.test(part))
  const hasValues = (document: unknown): boolean => {
    const { kind, data, stringData, items } = Object(document)
    if (Array.isArray(items)) return items.some(hasValues)
    const values: unknown[] = kind === 'Secret' ? Object.values({ ...data, ...stringData }) : []
    return values.some(
      value => typeof value !== 'object' && !/^(\$[{(].*|\$[A-Z_]+|<.*>|ENC\[.*|)$|\{\{/.test(`${value}`),
    )
  }
  try {
    return candidates.some(part => hasValues(parseDocument(part, { logLevel: 'silent' }).toJS()))
  } catch {
    // Its aliases cannot be resolved, so its values are unknown.
    return true
  }
}
