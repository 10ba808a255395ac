import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { makeAuthority, makeServer } from '../../pki/x509.ts'
import { useSharedFolder } from '../../testing/scratch.ts'
import { openApi, ownerOf } from './api.ts'
import { serviceError } from './service-error.ts'

/** Accounts by access key, from examples in AWS's documentation. */
const accounts: Readonly<Record<string, string>> = { AKIAOFSHELL: '111122223333', AKIAOFBASE: '444455556666' }
const config = `[profile base]
aws_access_key_id = AKIAOFBASE
aws_secret_access_key = secret
[profile team]
role_arn = arn:aws:iam::444455556666:role/team
source_profile = base
mfa_serial = arn:aws:iam::444455556666:mfa/me
`

const home = useSharedFolder()
/** Access key that signed each request. */
let signed: string[] = []
let server: Server

/** Answers DescribeSecurityGroups like the example in the API reference. */
const answer: RequestListener = (request, response) => {
  const [, key = ''] = /Credential=(\w+)\//.exec(request.headers.authorization ?? '') ?? []
  signed.push(key)
  const group = `<item><ownerId>${accounts[key]}</ownerId><groupName>default</groupName></item>`
  response.end(
    `<DescribeSecurityGroupsResponse><securityGroupInfo>${group}</securityGroupInfo></DescribeSecurityGroupsResponse>`,
  )
}

beforeAll(async () => {
  mkdirSync(join(home, '.aws'))
  writeFileSync(join(home, '.aws', 'config'), config)
  server = createServer(answer)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
})
afterAll(() => {
  server.closeAllConnections()
  server.close()
})

beforeEach(() => {
  signed = []
  vi.stubEnv('HOME', home)
  // The SDK's own warning, printed once per process.
  vi.stubEnv('AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED', 'true')
  vi.stubEnv('AWS_CONFIG_FILE', join(home, '.aws', 'config'))
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(home, '.aws', 'none'))
  vi.stubEnv('AWS_CA_BUNDLE', undefined)
  vi.stubEnv('AWS_ENDPOINT_URL_EC2', `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
})

function given(profile: string | undefined, key?: string): void {
  vi.stubEnv('AWS_PROFILE', profile)
  vi.stubEnv('AWS_ACCESS_KEY_ID', key)
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', key && 'secret')
  vi.stubEnv('AWS_SESSION_TOKEN', undefined)
}

test('keys in the environment override its profile, as with the AWS CLI', async () => {
  given('base', 'AKIAOFBASE')
  expect(await ownerOf(openApi('eu-west-1'))).toBe('444455556666')
  given(undefined, 'AKIAOFSHELL')
  expect(await ownerOf(openApi('eu-west-1'))).toBe('111122223333')
  // Output of `aws configure export-credentials` for a profile with MFA.
  given('team', 'AKIAOFSHELL')
  expect(await ownerOf(openApi('eu-west-1'))).toBe('111122223333')
  given('base')
  expect(await ownerOf(openApi('eu-west-1'))).toBe('444455556666')
  given(undefined)
  vi.stubEnv('AWS_DEFAULT_PROFILE', 'base')
  expect(await ownerOf(openApi('eu-west-1'))).toBe('444455556666')
})

test('keys and profile of two accounts are refused, with both named, before any other request', async () => {
  given('base', 'AKIAOFSHELL')
  const api = openApi('eu-west-1')
  const cause = 'AWS_ACCESS_KEY_ID belongs to account 111122223333, and AWS_PROFILE (base) to account 444455556666'
  for (const _ of ['once', 'and again'])
    await expect(api.describeVpcs({})).rejects.toMatchObject({ failure: { code: 'ec2-credentials-refused', cause } })
  expect(signed.toSorted()).toEqual(['AKIAOFBASE', 'AKIAOFSHELL'])
})

test('a profile with MFA is distinguished from a missing one', async () => {
  given('team')
  const next = expect.stringContaining('aws configure export-credentials --profile team --format env')
  const failure = { code: 'ec2-no-credentials', message: 'Profile team of AWS asks for a code (MFA)', next }
  await expect(openApi('eu-west-1').describeVpcs({})).rejects.toMatchObject({ failure })
  expect(signed).toEqual([])
})

test('certificates in AWS_CA_BUNDLE are trusted, as in the AWS CLI', async () => {
  given(undefined, 'AKIAOFSHELL')
  const authority = await makeAuthority('proxy', 1)
  const { key, certificate } = await makeServer(authority, ['127.0.0.1'], 1)
  const tls = createTlsServer({ key, cert: certificate }, answer)
  await new Promise<void>(resolve => tls.listen(0, '127.0.0.1', resolve))
  vi.stubEnv('AWS_ENDPOINT_URL_EC2', `https://127.0.0.1:${(tls.address() as AddressInfo).port}`)
  try {
    const unknown = await ownerOf(openApi('eu-west-1')).catch(error => error)
    const next = expect.stringContaining('AWS_CA_BUNDLE')
    expect(serviceError(unknown, 'describeVpcs', 'eu-west-1')).toMatchObject({
      failure: { code: 'ec2-not-reached', next },
    })
    const bundle = join(home, 'proxy.pem')
    vi.stubEnv('AWS_CA_BUNDLE', bundle)
    expect(() => openApi('eu-west-1')).toThrow('Cannot read')
    writeFileSync(bundle, authority.certificate)
    expect(await ownerOf(openApi('eu-west-1'))).toBe('111122223333')
  } finally {
    tls.closeAllConnections()
    tls.close()
  }
})
