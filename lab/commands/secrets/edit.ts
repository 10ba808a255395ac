/** `andamio secrets edit FILE`: decrypts a file for an editor, and encrypts the edited text. */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { constants, existsSync } from 'node:fs'
import { access, mkdir, mkdtemp, readFile, realpath, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { armor, Encrypter, identityToRecipient } from 'age-encryption'
import { AndamioError, fileUnwritable, usageError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import {
  ageKeyFile,
  decrypt,
  decryptFile,
  parseSecrets,
  readEncrypted,
  readIdentities,
  secretsFormatHint,
} from '../../../engine/play/secrets/age-secrets.ts'
import { counted } from '../../../engine/report/text.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { writeFileAtomically } from '../../../engine/state/atomic.ts'
import { decodeText, readText, toText } from '../../../engine/state/text-file.ts'
import { createKey } from '../../../kube/backup/key.ts'
import { findProgram } from '../../../providers/shared/call-tool.ts'

const template = `# ${secretsFormatHint}\n# db: "the password"\n`

/** Returns a summary. An edit that cannot be saved is kept as an encrypted draft, which the next call opens. */
export async function editSecrets(file: string): Promise<string> {
  const editor = await chooseEditor()
  const isNew = !existsSync(file)
  if (isNew) await prepareNew(file)
  const version = await versionOf(file)
  const saved = isNew ? template : await decryptFile(file)
  const recipients = await recipientsOf(file)
  const target = isNew ? file : await realpath(file)
  for (const folder of [dirname(file), dirname(target)])
    await access(folder, constants.W_OK).catch(error => Promise.reject(fileUnwritable(file, error)))

  // With the version in its name, a draft never replaces what a colleague has saved since.
  const draft = `${file}.${version}.draft`
  if (existsSync(draft)) process.stderr.write(`Continuing the edit in ${draft}. Delete that file to discard it.\n`)
  const { text, failure } = await runEditor(editor, existsSync(draft) ? await decryptFile(draft) : saved)
  const editCommand = `${calledAs('secrets')} edit`
  const saveDraftAndBuildError = async (cause: string, next: string): Promise<AndamioError> => {
    const isWorthKeeping = text !== saved && text.trim() !== ''
    if (isWorthKeeping) await writeEncrypted(draft, text, recipients)
    return new AndamioError({
      code: 'secrets-not-saved',
      message: `${file} was not changed`,
      place: file,
      cause,
      next: isWorthKeeping ? `Your edit is kept, encrypted. ${next}` : `To start again: ${editCommand} ${quote(file)}`,
    })
  }

  if (failure) throw await saveDraftAndBuildError(failure, `To continue it: ${editCommand} ${quote(file)}`)
  if (text === saved && (isNew || !existsSync(recipientsFile(file)))) {
    await rm(draft, { force: true })
    return 'Nothing was changed. An editor with its own window must wait, as with EDITOR="code --wait".'
  }
  if ((await versionOf(file)) !== version)
    throw await saveDraftAndBuildError(
      'something else has changed it meanwhile',
      `Copy your changes from the draft: ${editCommand} ${quote(draft)}`,
    )
  const warnings: string[] = []
  const values = parseSecrets(text, warning => warnings.push(warning))
  if (typeof values === 'string')
    throw await saveDraftAndBuildError(values, `${secretsFormatHint} To correct it: ${editCommand} ${quote(file)}`)
  await writeEncrypted(target, text, recipients)
  await appendRecipients(file, recipients)
  await rm(draft, { force: true })
  if (warnings.length > 0)
    process.stderr.write(`warning: ${warnings.join('\n')}\nPut such a value in quotes: ${editCommand} ${quote(file)}\n`)
  return `Saved ${file} for ${counted(recipients.length, 'key')}, with ${[...values.keys()].join(', ')}.`
}

async function chooseEditor(): Promise<string> {
  const chosen = process.env.VISUAL || process.env.EDITOR
  if (chosen) return chosen
  if (!process.stdin.isTTY)
    throw usageError({
      code: 'cannot-ask',
      message: 'There is no terminal for an editor',
      next: 'Run it on a terminal, or set EDITOR.',
    })
  return (await findProgram('nano', [])) ? 'nano' : 'vi'
}

/** Creates a missing key. That happens only for a new file, because a new key cannot decrypt an existing one. */
async function prepareNew(file: string): Promise<void> {
  if (!file.endsWith('.age'))
    throw usageError({ message: `There is no file ${file}`, next: 'The name of a new file must end in .age.' })
  await mkdir(dirname(file), { recursive: true }).catch(error => Promise.reject(fileUnwritable(file, error)))
  if (process.env.ANDAMIO_AGE_KEY || existsSync(ageKeyFile())) return
  await createKey(ageKeyFile())
  process.stderr.write(`Created your key, ${ageKeyFile()}. Keep a copy: without it, your secrets are lost.\n`)
}

const versionOf = async (file: string): Promise<string> =>
  createHash('sha256')
    .update(await readFile(file).catch(() => ''))
    .digest('hex')
    .slice(0, 8)

/** A draft has the recipients of its file. */
const recipientsFile = (file: string): string => `${file.replace(/\.[0-9a-f]{8}\.draft$/, '')}.recipients`

/** The user's own public keys, and those of colleagues. An age file does not name its recipients, so they are listed. */
async function recipientsOf(file: string): Promise<readonly string[]> {
  const list = recipientsFile(file)
  if (!existsSync(list)) await assertNoOtherRecipients(file)
  const listed = existsSync(list)
    ? readText(list, { hasComments: true })
        .split('\n')
        .map(line => line.trim())
    : []
  for (const [index, line] of listed.entries())
    if (isEntry(line) && !isRecipient(line))
      throw usageError({
        message: 'This line is not an age public key',
        place: `${list}:${index + 1}`,
        next: 'Write one key on each line; it begins with age1.',
      })
  return [...new Set([...(await ownRecipients()), ...listed.filter(isEntry)])]
}

/** Adds the user's own keys to the list, or the next colleague who saves the file would lock the user out. */
async function appendRecipients(file: string, recipients: readonly string[]): Promise<void> {
  const list = recipientsFile(file)
  if (!existsSync(list)) return
  const text = readText(list, { hasComments: true })
  const missing = recipients.filter(key => !text.split('\n').some(line => line.trim() === key))
  if (missing.length === 0) return
  const { mode } = await stat(list)
  writeFileAtomically(list, `${text}${/[^\n]$/.test(text) ? '\n' : ''}${missing.join('\n')}\n`, mode)
}

const isEntry = (line: string): boolean => line !== '' && !line.startsWith('#')

function isRecipient(key: string): boolean {
  try {
    new Encrypter().addRecipient(key)
    return true
  } catch {
    return false
  }
}

async function ownRecipients(): Promise<readonly string[]> {
  // Discard the library's error, because it contains the private key.
  const keys = await Promise.all(readIdentities().map(key => identityToRecipient(key).catch(() => '')))
  if (keys.length > 0 && !keys.includes('')) return keys
  throw usageError({
    code: 'secret-unreadable',
    message: 'Your age key is damaged',
    place: process.env.ANDAMIO_AGE_KEY ? '$ANDAMIO_AGE_KEY' : ageKeyFile(),
    next: 'Restore it: it has a line AGE-SECRET-KEY-...',
  })
}

/** Throws if the file is also encrypted for keys that are not the user's, which could no longer open it. */
async function assertNoOtherRecipients(file: string): Promise<void> {
  if (!existsSync(file)) return
  const content = await readEncrypted(file)
  const [header = ''] = Buffer.from(content).toString('latin1').split('\n--- ')
  // Some implementations add a dummy recipient, whose type ends in -grease.
  const all = header.match(/^-> (?!\S*-grease\b)/gm)?.length ?? 0
  const tried = await Promise.allSettled(readIdentities().map(identity => decrypt(content, [identity])))
  const others = all - tried.filter(({ status }) => status === 'fulfilled').length
  if (others > 0)
    throw usageError({
      code: 'secrets-not-saved',
      message: `${file} is also encrypted for ${counted(others, 'other key')}, which would lose access after an edit`,
      place: file,
      next: `List the public keys of all recipients in ${recipientsFile(file)}, one on each line.`,
    })
}

/** The plain text is in a private folder, in memory if possible, which is deleted with the editor's swap files. */
async function runEditor(editor: string, text: string): Promise<{ readonly text: string; readonly failure?: string }> {
  const folder = await mkdtemp('/dev/shm/andamio-').catch(() => mkdtemp(join(tmpdir(), 'andamio-')))
  const file = join(folder, 'secrets.yaml')
  const signals = ['SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGHUP'] as const
  let stopEditor = (_signal: NodeJS.Signals): unknown => undefined
  // Stay alive to remove the plain text. The terminal sends Ctrl-C to the editor itself.
  const onSignal = (signal: NodeJS.Signals) => (signal === 'SIGTERM' || signal === 'SIGHUP') && stopEditor(signal)
  for (const signal of signals) process.on(signal, onSignal)
  try {
    await writeFile(file, text, { mode: 0o600 })
    const child = spawn('sh', ['-c', `umask 077; exec ${editor} "$1"`, 'sh', file], { stdio: 'inherit' })
    stopEditor = signal => child.kill(signal)
    const [status, signal] = await once(child, 'exit')
    return {
      ...decodeEdit(await readFile(file).catch(() => Buffer.of())),
      ...(status !== 0 && { failure: `the editor ${editor} ended with ${signal ?? `status ${status}`}` }),
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
    for (const signal of signals) process.off(signal, onSignal)
  }
}

/** An edit in another encoding fails, and is kept as a draft. */
function decodeEdit(bytes: Uint8Array): { readonly text: string; readonly failure?: string } {
  try {
    return { text: toText(bytes, 'the secrets') }
  } catch {
    return { text: decodeText(bytes), failure: 'the editor did not save the file as UTF-8' }
  }
}

/** Replaces the file atomically. */
async function writeEncrypted(file: string, text: string, recipients: readonly string[]): Promise<void> {
  const encrypter = new Encrypter()
  for (const recipient of recipients) encrypter.addRecipient(recipient)
  const { mode = 0o644 } = (await stat(file).catch(() => undefined)) ?? {}
  writeFileAtomically(file, armor.encode(await encrypter.encrypt(text)), mode)
}
