import { X509Certificate } from 'node:crypto'
import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { credentials } from '../../course/systems/file-manager/variants.ts'
import { openCa } from '../../engine/pki/authority.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { CredentialsStore } from './credentials.ts'

const [verifiedName = ''] = credentials.certificate
const storeIn = (folder: string) => new CredentialsStore(folder, 'file-manager', credentials)

const folder = useEmptyFolder()

test('reading creates nothing, and created credentials are found again', async () => {
  expect(await storeIn(folder).existing()).toBeUndefined()
  expect(await storeIn(folder).state()).toEqual({ certificate: false, tokens: false })
  const made = await storeIn(folder).open('demo')
  const found = await storeIn(folder).existing()
  expect(await storeIn(folder).state()).toEqual({ certificate: true, tokens: true })
  for (const part of ['key', 'clientToken', 'serverToken'] as const)
    expect(found?.[part]?.reveal()).toBe(made[part]?.reveal())
  expect([found?.certificate, found?.ca]).toEqual([made.certificate, made.ca])
})

test('the certificate has one name, and is valid for 90 days', async () => {
  const { certificate, ca } = await storeIn(folder).open('demo')
  const read = new X509Certificate(certificate)
  expect(read.subjectAltName).toBe(`DNS:${verifiedName}`)
  expect(read.verify(new X509Certificate(ca).publicKey)).toBe(true)
  expect((Date.parse(read.validTo) - Date.parse(read.validFrom)) / 86_400_000).toBe(90)
})

test('creates two tokens of 256 bits, readable only by their owner', async () => {
  const { clientToken, serverToken } = await storeIn(folder).open('demo')
  const [client, server] = [clientToken?.reveal() ?? '', serverToken?.reveal() ?? '']
  expect(client).not.toBe(server)
  for (const token of [client, server]) expect(Buffer.from(token, 'base64url')).toHaveLength(32)
  expect(JSON.stringify({ clientToken }) + String(serverToken)).not.toMatch(new RegExp(`${client}|${server}`))
  expect((await stat(join(folder, 'file-manager.json'))).mode & 0o777).toBe(0o600)
})

test('renews a certificate with less than a month left, and keeps the tokens', async () => {
  const before = await storeIn(folder).open('demo')
  const ending = await (await openCa(folder, 'demo')).server('short', [verifiedName], 29)
  await writeFile(join(folder, 'pki/file-manager.crt'), ending.certificate)
  await writeFile(join(folder, 'pki/file-manager.key'), ending.key.reveal())
  expect(await storeIn(folder).state()).toEqual({ certificate: false, tokens: true })
  expect(await storeIn(folder).existing()).toBeUndefined()
  const after = await storeIn(folder).open('demo')
  expect(after.clientToken?.reveal()).toBe(before.clientToken?.reveal())
  expect(new X509Certificate(after.certificate).serialNumber).not.toBe(
    new X509Certificate(ending.certificate).serialNumber,
  )
  expect(await storeIn(folder).state()).toEqual({ certificate: true, tokens: true })
})

test('a system may want tokens only', async () => {
  const store = new CredentialsStore(folder, 'notebook', { certificate: [], tokens: ['database'] })
  expect(await store.state()).toEqual({ certificate: false, tokens: false })
  const { databaseToken } = await store.open('demo')
  expect(await store.state()).toEqual({ certificate: true, tokens: true })
  expect((await store.existing())?.databaseToken?.reveal()).toBe(databaseToken?.reveal())
  await expect(stat(join(folder, 'pki/notebook.crt'))).rejects.toThrow('ENOENT')
})
