import { createHash } from 'node:crypto'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { type Ec2Api, openApi } from './api.ts'
import { Requests } from './requests.ts'
import { realClock } from './retry.ts'
import { sdkError } from './testing/error-responses.ts'

const home = useEmptyFolder()
const startUrl = 'https://school.example/start'
const config = `[default]
aws_access_key_id = AKIAOFBASE
aws_secret_access_key = secret
[profile role]
role_arn = arn:aws:iam::444455556666:role/team
source_profile = default
[profile sso]
sso_start_url = ${startUrl}
sso_region = eu-west-1
sso_account_id = 444455556666
sso_role_name = student
`

/** Shortened from the examples in the API references of EC2, STS and the IAM Identity Center's portal. */
const responses = {
  EC2: '<DescribeVpcsResponse><vpcSet/></DescribeVpcsResponse>',
  STS: `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASIA</AccessKeyId>
<SecretAccessKey>secret</SecretAccessKey><SessionToken>token</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration>
</Credentials></AssumeRoleResult></AssumeRoleResponse>`,
  SSO: '{"roleCredentials":{"accessKeyId":"ASIA","secretAccessKey":"secret","sessionToken":"token","expiration":4070908800000}}',
}
type Service = keyof typeof responses

/** The running timers, by their length in milliseconds. */
const timers = new Map<number, () => void>()
const clock = {
  ...realClock,
  sleep: async () => undefined,
  after(milliseconds: number, expire: () => void) {
    timers.set(milliseconds, expire)
    return () => void timers.delete(milliseconds)
  },
}

beforeEach(async () => {
  const token = JSON.stringify({ accessToken: 'token', expiresAt: '2099-01-01T00:00:00Z' })
  const tokenFile = `.aws/sso/cache/${createHash('sha1').update(startUrl).digest('hex')}.json`
  await writeFiles(home, { '.aws/config': config, [tokenFile]: token })
  vi.stubEnv('HOME', home)
  vi.stubEnv('AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED', 'true')
  vi.stubEnv('AWS_CONFIG_FILE', join(home, '.aws', 'config'))
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(home, '.aws', 'none'))
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_CA_BUNDLE']) vi.stubEnv(name, undefined)
})

/** Serves all three services. `fault` handles the first request to `faulty`. */
async function serveAws(profile: string, faulty: Service, fault: RequestListener): Promise<void> {
  vi.stubEnv('AWS_PROFILE', profile)
  let isFirst = true
  for (const [service, body] of Object.entries(responses)) {
    const url = await serve((request, response) => {
      if (service !== faulty || !isFirst) return void response.end(body)
      isFirst = false
      fault(request, response)
    })
    vi.stubEnv(`AWS_ENDPOINT_URL_${service}`, url)
  }
}

function connect(signal?: AbortSignal, open = openApi) {
  const retries: string[] = []
  const onRetry = (_what: string, _limit: number, why: string) => void retries.push(why)
  const requests = new Requests({ region: 'eu-west-1', clock, signal, open, onRetry })
  const options = { once: false, isReadOnly: true, notFoundCodes: undefined }
  return { retries, read: () => requests.send('describeVpcs', api => api.describeVpcs({}), options) }
}

const services = [
  ['EC2', 'default'],
  ['STS', 'role'],
  ['SSO', 'sso'],
] as const

test.each(services)('a request to %s that stalls is sent again after 60 s', async (service, profile) => {
  await serveAws(profile, service, () => timers.get(60_000)?.())
  const { read, retries } = connect()
  expect(await read()).toMatchObject({ Vpcs: [] })
  expect(retries[0]).toBe('no answer (TimeoutError)')
  expect(timers.size).toBe(0)
})

test('a response that stalls in its body is requested again', async () => {
  await serveAws('default', 'EC2', (_, response) => response.write('<Describe', () => timers.get(60_000)?.()))
  expect(await connect().read()).toMatchObject({ Vpcs: [] })
})

test.each(services)('a request to %s whose connection is cut is sent again', async (service, profile) => {
  await serveAws(profile, service, ({ socket }) => socket.destroy())
  const { read, retries } = connect()
  expect(await read()).toMatchObject({ Vpcs: [] })
  expect(retries).toEqual(['no answer (TimeoutError)'])
})

test.each(services)(
  'an interrupt ends a stalled request to %s after 1.5 s, and no other follows',
  async (service, profile) => {
    const interrupt = new AbortController()
    await serveAws(profile, service, () => {
      interrupt.abort(new Error('interrupted'))
      timers.get(1500)?.()
    })
    const { read, retries } = connect(interrupt.signal)
    for (const _ of ['the stalled call', 'the next one']) await expect(read()).rejects.toThrow('interrupted')
    expect(retries).toEqual([])
  },
)

test('a response that arrives just after an interrupt is used', async () => {
  const interrupt = new AbortController()
  await serveAws('default', 'EC2', (_, response) => {
    interrupt.abort()
    response.end(responses.EC2)
  })
  expect(await connect(interrupt.signal).read()).toMatchObject({ Vpcs: [] })
})

test('a refusal after a lost response does not prove that nothing was done', async () => {
  const errors = [Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' })]
  const describeVpcs = () => Promise.reject(errors.pop() ?? sdkError('RequestExpired'))
  const { read } = connect(undefined, () => ({ describeVpcs }) as unknown as Ec2Api)
  await expect(read()).rejects.toMatchObject({ service: 'RequestExpired', answered: false })
  await expect(read()).rejects.toMatchObject({ service: 'RequestExpired', answered: true })
})
