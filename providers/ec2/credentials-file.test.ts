import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../engine/connection/testing/http.ts'
import { write } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { openApi } from './api.ts'
import { readPastedKeys } from './credentials-file.ts'
import { serviceError } from './service-error.ts'

const home = useEmptyFolder()
const file = () => join(home, 'credentials')
const keys = ['aws_access_key_id=ASIAPASTED', 'aws_secret_access_key=se/cret', 'aws_session_token=to+ken==']
const clean = ['[default]', ...keys, ''].join('\n')

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  vi.stubEnv('HOME', home)
  vi.stubEnv('AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED', 'true')
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', file())
})

test.each([
  ['in UTF-16', Buffer.from(`\uFEFF${clean.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['without its heading', keys.join('\n')],
  ['on one line', clean.replaceAll('\n', ' ')],
  ['with the line ends of old Macs', clean.replaceAll('\n', '\r')],
  ['with quotes', clean.replace(/=(.+)/g, ' = "$1"')],
  ['in upper case', clean.replace(/^\w+/gm, name => name.toUpperCase())],
  ['after old keys in a comment', `# aws_access_key_id=ASIAOLD\n${keys.join('\n')}`],
])('a file %s signs requests', async (_, content) => {
  write(file(), content)
  const url = await serve(({ headers }, response) => {
    const [, key] = /Credential=(\w+)/.exec(headers.authorization ?? '') ?? []
    const id = `${key} ${headers['x-amz-security-token']}`
    response.end(`<DescribeVpcsResponse><vpcSet><item><vpcId>${id}</vpcId></item></vpcSet></DescribeVpcsResponse>`)
  })
  vi.stubEnv('AWS_ENDPOINT_URL_EC2', url)
  expect((await openApi('us-east-1').describeVpcs({})).Vpcs).toEqual([{ VpcId: 'ASIAPASTED to+ken==' }])
})

test.each([
  ['a clean file', clean, undefined],
  ['a heading with a comment', clean.replace(']', '] # mine'), undefined],
  ["another profile's keys", clean.replace('default', 'work'), undefined],
  ['two sets of keys', [...keys, ...keys].join('\n'), undefined],
  ['keys that AWS_PROFILE does not select', keys.join('\n'), 'work'],
])('the SDK decides about %s', (_, content, profile) => {
  write(file(), content)
  vi.stubEnv('AWS_PROFILE', profile)
  expect(readPastedKeys()).toBeUndefined()
})

test("keys above an older [default] are refused, and another profile's are not", () => {
  const old = clean.replace('PASTED', 'OLD')
  write(file(), `${keys.join('\n')}\n${old}`)
  expect(readPastedKeys).toThrow('several sets of keys')
  write(file(), old.replace('default', 'work') + clean)
  expect(readPastedKeys()).toBeUndefined()
})

test.each([
  ['credentials.txt', clean, 'CredentialsProviderError', 'credentials.txt is not read'],
  ['credentials', clean.replace(/aws_session.*/, ''), 'AuthFailure', 'no line aws_session_token'],
  ['credentials', clean + clean.replace('PASTED', 'OLD'), 'AuthFailure', 'only the last counts'],
])('the error names the defect of %s, and no value', (name, content, code, defect) => {
  write(join(home, name), content)
  const { cause } = serviceError(
    Object.assign(new Error('refused'), { name: code }),
    'describeVpcs',
    'us-east-1',
  ).failure
  expect(cause).toContain(defect)
  expect(cause).not.toMatch(/PASTED|se\/cret/)
})
