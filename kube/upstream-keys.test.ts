import { execFileSync } from 'node:child_process'
import { beforeAll, expect, test } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { fingerprints } from '../engine/resources/openpgp.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder } from '../engine/testing/scratch.ts'
import { expiresWithin, readKey } from './upstream-keys.ts'

suiteNeeds('gpg')
const home = useSharedFolder()
const gpg = (args: string, input = ''): string =>
  execFileSync('gpg', ['--homedir', home, '--batch', '--passphrase', '', ...args.split(' ')], {
    encoding: 'utf8',
    stdio: 'pipe',
    input,
  })

const keys = { expired: '', extended: '', foreign: '', fingerprint: '' }
beforeAll(() => {
  gpg('--faked-system-time 20200101T000000 --quick-gen-key k@example.org ed25519 sign 1d')
  keys.expired = gpg('--export --armor')
  keys.fingerprint = fingerprints(keys.expired).join()
  gpg(`--quick-set-expire ${keys.fingerprint} 1y`)
  keys.extended = gpg('--export --armor')
  gpg('--quick-gen-key other@example.org ed25519 sign 1d')
  keys.foreign = gpg('--export --armor other@example.org')
  execFileSync('gpgconf', ['--homedir', home, '--kill', 'all'])
})

/** Each minor's folder gives its answers in turn, and repeats the last. Others answer 403, as pkgs.k8s.io does. */
async function readWith(folders: Record<number, (string | number)[]>): Promise<string> {
  const url = await serve(({ url = '' }, response) => {
    const answers = { 36: [keys.expired], ...folders }[Number(/v1\.(\d+)/.exec(url)?.[1])] ?? [403]
    const answer = answers.length > 1 ? answers.shift() : answers[0]
    return typeof answer === 'number' ? response.writeHead(answer).end() : response.end(answer)
  })
  return readKey(`${url}/core:/stable:/v1.36/deb/Release.key`, keys.fingerprint, new AbortController().signal)
}

test('an expired key is extended from a later folder, in spite of server errors and another key', async () => {
  const key = await readWith({ 37: [keys.foreign], 38: [503, keys.extended], 39: [503] })
  expect(fingerprints(key)).toEqual([keys.fingerprint])
  expect(expiresWithin(key, 30)).toBe(false)
})

const expiredUpTo = (last: number) =>
  Object.fromEntries(Array.from({ length: last - 36 }, (_, later) => [37 + later, [keys.expired]]))

test('the search goes on as long as there are later minors', async () => {
  expect(expiresWithin(await readWith({ ...expiredUpTo(45), 46: [keys.extended] }), 30)).toBe(false)
})

test.each([
  ['at a minor that is missing', 41, 46],
  ['on a server that has every folder', 199, 200],
])('the search ends %s', async (_, last, beyond) => {
  expect(await readWith({ ...expiredUpTo(last), [beyond]: [keys.extended] })).toBe(keys.expired)
})

test('the extended key keeps the self-signature with which sqv accepts older lists', async () => {
  const signatures = (key: string) => gpg('--list-packets', key).match(/created \d+, md5len/g) ?? []
  const merged = await readWith({ 38: [keys.extended] })
  expect(signatures(merged)).toEqual([keys.expired, keys.extended].flatMap(signatures))
  expect(signatures(merged)).toHaveLength(2)
})

test('a key counts as expired only if every later folder has answered', async () => {
  expect(await readWith({ 37: [keys.expired] })).toBe(keys.expired)
  await expect(readWith({ 37: [keys.expired], 38: ['<html>Log in'] })).rejects.toMatchObject({
    url: expect.stringContaining('/v1.38/deb/Release.key'),
    message: expect.stringMatching(/has expired.*v1\.38.*web page/),
  })
})
