import { X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import { createCaCertificate } from '../pki/x509.ts'
import { elideArmour, unifiedDiff } from './unified-diff.ts'

const { certificate } = await createCaCertificate('one', 1)
const other = (await createCaCertificate('other', 1)).certificate
const fingerprint = (pem: string) =>
  new X509Certificate(pem).fingerprint256.replaceAll(':', '').toLowerCase().slice(0, 16)

const pgp = `-----BEGIN PGP PUBLIC KEY BLOCK-----
Comment: of a repository

${Buffer.from('a key').toString('base64')}
=AbCd
-----END PGP PUBLIC KEY BLOCK-----`

test('a certificate becomes one line with its usual fingerprint, and the text around it stays', () => {
  const lines = certificate.trimEnd().split('\n').length
  expect(elideArmour(`# ours\n${certificate}# end\n`)).toBe(
    `# ours\n-----BEGIN CERTIFICATE----- ${lines} lines, sha256 ${fingerprint(certificate)}\n# end\n`,
  )
})

test('each of several becomes one line, also with indentation, CRLF, or without a final newline', () => {
  const indented = certificate.trimEnd().replace(/^/gm, '    ')
  const shown = elideArmour(`${other}ca: |\n${indented}\n${certificate.replaceAll('\n', '\r\n')}${pgp}`)
  expect(shown.replaceAll(/-----BEGIN (.*)----- \d+ lines, sha256 /g, '$1 ').split('\n')).toEqual([
    `CERTIFICATE ${fingerprint(other)}`,
    'ca: |',
    `    CERTIFICATE ${fingerprint(certificate)}`,
    `CERTIFICATE ${fingerprint(certificate)}`,
    expect.stringMatching(/^PGP PUBLIC KEY BLOCK [0-9a-f]{16}$/),
  ])
})

test("comments and checksums do not change a key's fingerprint", () => {
  expect(elideArmour(pgp.replace('of a repository', 'the same')).slice(-16)).toBe(elideArmour(pgp).slice(-16))
})

test('incomplete armour stays as it is', () => {
  const cut = certificate.slice(0, 200)
  expect(elideArmour(`${cut}\n-----END OTHER-----\n`)).toBe(`${cut}\n-----END OTHER-----\n`)
  expect(elideArmour('-----BEGIN with the beginning\n')).toBe('-----BEGIN with the beginning\n')
})

test('two different certificates differ in one line of the diff', () => {
  const diff = unifiedDiff('ca.crt', certificate, other) ?? ''
  expect(diff.split('\n').filter(line => /^[-+](?![-+]{2} )/.test(line))).toEqual([
    expect.stringContaining(`-----BEGIN CERTIFICATE----- `),
    expect.stringContaining(fingerprint(other)),
  ])
})
