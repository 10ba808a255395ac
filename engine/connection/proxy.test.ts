import type { RequestListener } from 'node:http'
import https from 'node:https'
import { createServer, getDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import { text } from 'node:stream/consumers'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { createCaCertificate, createServerCertificate } from '../pki/x509.ts'
import { redact } from '../shell/redact.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { withTimeout } from './failures.ts'
import { httpGet } from './http-get.ts'
import { waitForResponse } from './http-response.ts'
import { createProxyAgent, explainRequestError, findProxy, initProxyReporting } from './proxy.ts'
import { listen, proxyPassword, serve, startProxy, useProxy } from './testing/http.ts'
import { findFreePort } from './testing/port.ts'

suiteNeeds('tinyproxy')

const authority = await createCaCertificate('campus', 2)
const pair = await createServerCertificate(authority, ['keys.test'], 2)
const start = () => startProxy((_, response) => response.end('a key'), pair)
const get = async (url: string, ca = authority.certificate, limitMs = 10_000) =>
  (await httpGet(url, withTimeout(undefined, limitMs), { ca })).body.toString()

let warnings: string[]
beforeEach(() => {
  warnings = []
  initProxyReporting(text => warnings.push(text))
})

test.each(['http://', ''])(
  'requests go through a proxy written with "%s", and its password is masked',
  async scheme => {
    useProxy(`${scheme}ana:${proxyPassword}@${(await start()).host}`)
    expect([await get('https://keys.test/'), await get('http://keys.test/')]).toEqual(['a key', 'a key'])
    expect(redact(`ana:${proxyPassword}`)).toBe('ana:***')
    await expect(get('https://other.test/')).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  },
)

test.each([
  ['', 'https', 'requires a login (HTTP 407)'],
  ['', 'http', 'requires a login (HTTP 407)'],
  ['ana:100%wrong@', 'https', 'refuses the user or password'],
])('a refusal of the login "%s" for %s names the proxy', async (login, scheme, cause) => {
  const { host } = await start()
  useProxy(`http://${login}${host}`)
  await expect(get(`${scheme}://keys.test/`)).rejects.toThrow(`the proxy ${host} ${cause}`)
})

test('a redirect from HTTP to HTTPS stays behind the proxy', async () => {
  const redirect: RequestListener = ({ url }, response) =>
    url === '/old' ? response.writeHead(301, { location: 'https://keys.test/' }).end() : response.end('a key')
  useProxy(`ana:${proxyPassword}@${(await startProxy(redirect, pair)).host}`)
  expect(await get('http://keys.test/old')).toBe('a key')
})

test("an agent keeps its tunnel and its CA, and checks a certificate against the server's address", async () => {
  const address = '192.0.2.1'
  const certified = await createServerCertificate(authority, [address], 2)
  useProxy(`ana:${proxyPassword}@${(await startProxy((_, response) => response.end('a key'), certified)).host}`)
  const agent = await createProxyAgent({ ca: authority.certificate, keepAlive: true })
  onTestFinished(() => agent?.destroy())
  for (const isReused of [false, true]) {
    const request = https.get(`https://${address}/`, { agent })
    expect([await text(await waitForResponse(request)), request.reusedSocket]).toEqual(['a key', isReused])
  }
  await expect(waitForResponse(https.get('https://192.0.2.2/', { agent }))).rejects.toThrow('altnames')
})

test('an unknown CA is refused, with the variable that adds it', async () => {
  useProxy(`http://ana:${proxyPassword}@${(await start()).host}`)
  const explained = await get('https://keys.test/', '').catch(explainRequestError)
  expect(explained).toMatchObject({ next: expect.stringContaining('NODE_EXTRA_CA_CERTS') })
})

test('loopback and NO_PROXY stay direct', async () => {
  useProxy(`http://${(await start()).host}`)
  expect(await get(await serve((_, response) => response.end('direct')))).toBe('direct')
  expect(await findProxy(new URL('https://keys.direct.test'))).toBeUndefined()
  expect(await findProxy(new URL('https://keys.test'))).toBeDefined()
})

test.each(['http', 'socks5'])('an unusable %s proxy is bypassed, with one warning', async scheme => {
  useProxy(`${scheme}://ana:${proxyPassword}@127.0.0.1:${await findFreePort()}`)
  for (const url of ['https://one.test', 'https://two.test']) expect(await findProxy(new URL(url))).toBeUndefined()
  expect(warnings).toEqual([expect.stringContaining('Connecting directly')])
  expect(warnings.join()).not.toContain(proxyPassword)
})

test.each(['2004#Xy', 'pa/ss'])('the password %s is masked, although it is not percent-encoded', async password => {
  useProxy(`http://localhost:${password}@127.0.0.1:${await findFreePort()}`)
  initProxyReporting(text => warnings.push(text))
  expect(redact(password)).toBe('***')
  expect(await findProxy(new URL('https://keys.test'))).toBeUndefined()
  expect(warnings).toEqual([expect.stringContaining('percent-encoded')])
})

test('a silent proxy does not outlast the time limit', async () => {
  useProxy(`http://127.0.0.1:${await listen(createServer())}`)
  await expect(get('https://keys.test/', '', 200)).rejects.toMatchObject({ name: 'TimeoutError' })
})

test('a login is not sent on to another server', async () => {
  const other = await serve(({ headers }, response) => response.end(headers.authorization ?? 'none'))
  const url = await serve((_, response) => response.writeHead(307, { location: other }).end())
  const { body } = await httpGet(url, withTimeout(undefined, 10_000), { authorization: 'Bearer token' })
  expect(body.toString()).toBe('none')
})

test('an address of a server is not given up within the round trip of a slow line', () => {
  expect(getDefaultAutoSelectFamilyAttemptTimeout()).toBeGreaterThan(1000)
})
