// Every kind of file, as editors, shells and spreadsheets save it. providers/ec2 has the same test for credentials.
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { AndamioError } from '../../engine/errors.ts'
import { needs } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { type FileKind, fileKinds } from '../testing/file-kinds.ts'

const crlf = (text: string): string => text.replaceAll('\n', '\r\n')
const utf16 = (text: string): Buffer => Buffer.from(crlf(text), 'utf16le')

const ways = {
  clean: text => text,
  CRLF: crlf,
  CR: text => text.replaceAll('\n', '\r'),
  'mixed line ends': text => text.replace('\n', '\r\n'),
  'a byte order mark': text => `\uFEFF${crlf(text)}`,
  'UTF-16': text => utf16(`\uFEFF${text}`),
  'big-endian UTF-16': text => utf16(`\uFEFF${text}`).swap16(),
  'UTF-16 without a mark': utf16,
  'UTF-16 appended by PowerShell': text => Buffer.concat([Buffer.from(text), utf16('# end\n')]),
  'Windows-1252': text => Buffer.from(crlf(text), 'latin1'),
  'blank lines at the end': text => `${text}\n\n`,
  'no final line feed': text => text.trimEnd(),
  'a Markdown fence': text => `\`\`\`\n${text}\`\`\`\n`,
} satisfies Record<string, (text: string) => string | Buffer>

type Kind = keyof typeof fileKinds

/** The cause that the user must be told, where a file does not give the result of the clean one. */
const messages: { readonly [way in keyof typeof ways]?: { readonly [kind in Kind | 'all']?: RegExp | undefined } } = {
  'UTF-16 without a mark': { all: /UTF-16/ },
  'UTF-16 appended by PowerShell': { all: /UTF-16/ },
  'Windows-1252': { all: /UTF-8/, roster: undefined, Dockerfile: undefined },
  'a Markdown fence': {
    Dockerfile: /``` is not/,
    manifest: /Markdown/,
    'JSON manifest': /Markdown/,
    'Compose file': /Markdown/,
  },
}

describe.each(Object.entries(fileKinds) as [Kind, FileKind][])('%s', (kind, { name, text, meaning, read }) => {
  const canRun = kind !== 'Compose file' || needs('docker-compose')

  test.runIf(canRun).each(Object.keys(ways) as (keyof typeof ways)[])('%s', async way => {
    const file = join(writeFolder({ [name]: ways[way](text) }), name)
    const result = await Promise.resolve(file)
      .then(read)
      .catch((error: AndamioError) => error.failure ?? Promise.reject(error))
    const { all, ...byKind } = messages[way] ?? {}
    const message = kind in byKind ? byKind[kind] : all
    if (message) expect(JSON.stringify(result)).toMatch(message)
    else expect(result).toEqual(meaning)
  })
})
