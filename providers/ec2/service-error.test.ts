import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { createTestContext } from '../testing/context.ts'
import { serviceError } from './service-error.ts'
import { academyDenial, type ErrorResponse, errorResponse, organizationDenial } from './testing/error-responses.ts'

const home = useEmptyFolder()

beforeEach(() => {
  const shipped = readFileSync(new URL('../../inventory/ec2.yaml', import.meta.url), 'utf8')
  writeFiles(home, { 'my.yaml': `# The region: see below.\n${shipped}` })
  vi.stubEnv('HOME', home)
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
})

function inventoryWith(settings: object = {}, hosts = ['cp', 'worker1', 'nfs']): LabHosts {
  const { lab } = createTestContext('ec2', Object.fromEntries(hosts.map(name => [name, {}])), settings, home)
  return { ...lab, file: join(home, 'my.yaml'), asked: { inventory: 'my.yaml' } }
}

function failureOf({ code, message, status }: ErrorResponse, inventory = inventoryWith(), region = 'eu-west-1') {
  const error = Object.assign(new Error(message), { name: code, $metadata: { httpStatusCode: status } })
  return serviceError(error, 'describeInstances', region, { inventory }).failure
}

const denial = organizationDenial('DescribeInstances')
const config =
  '[default]\nregion = eu-north-1\n\n[profile other]\r\noutput = json\r\nregion=us-east-2\r\n[profile bare]\n'

test.each([
  [{}, 'The AWS profile default has the region eu-north-1', 'eu-north-1'],
  [{ AWS_PROFILE: 'other' }, 'The AWS profile other has the region us-east-2', 'us-east-2'],
  [{ AWS_REGION: 'ap-southeast-2' }, 'AWS_REGION has the region ap-southeast-2', 'ap-southeast-2'],
  [{ AWS_DEFAULT_REGION: 'us-east-2' }, 'AWS_DEFAULT_REGION has the region us-east-2', 'us-east-2'],
])("a service control policy's denial names the user's region and the line to edit: %j", (env, source, region) => {
  writeFiles(home, { '.aws/config': config })
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
  const { code, message, next } = failureOf(denial)
  expect([code, message]).toEqual([
    'ec2-not-permitted',
    'A service control policy denies ec2:DescribeInstances in eu-west-1',
  ])
  expect(next).toContain(`${source}: write \`region: ${region}\` in ${join(home, 'my.yaml')}:10`)
  expect(next).not.toContain('Add this action')
  expect(next).toMatch(/first run .*down\S* --inventory my\.yaml/)
})

test.each([
  ['no file', undefined, {}],
  ['a profile without a region', 'bare', { '.aws/config': config }],
  ['the denied region', undefined, { '.aws/config': '[default]\nregion = eu-west-1\n' }],
])('with %s, the denial names the regions of new accounts', (_, profile, files) => {
  writeFiles(home, files)
  vi.stubEnv('AWS_PROFILE', profile)
  expect(failureOf(denial).next).toMatch(/eu-north-1, us-east-2 or ap-southeast-2.*my\.yaml:10.*administrator/s)
})

test("a denial by IAM keeps its advice, and so does Academy's", () => {
  expect(failureOf(errorResponse('UnauthorizedOperation', 'RunInstances', 'instance/*')).next).toContain('IAM policy')
  const { message } = academyDenial('DescribeInstances')
  const ofAcademy = { ...denial, message: message.replace('an identity-based', 'a service control') }
  expect(failureOf(ofAcademy).next).toMatch(/only us-east-1 and us-west-2.*my\.yaml:10.*--inventory academy/)
  // The shipped inventory is another lab than the project's.
  expect(failureOf(ofAcademy, inventoryWith({ academy: true })).next).not.toContain('--inventory')
})

test('the quota of vCPUs names ec2-small, unless the lab is that small', () => {
  const quota = errorResponse('VcpuLimitExceeded')
  expect(failureOf(quota).next).toMatch(/down\S* --inventory my\.yaml.*up\S* --inventory ec2-small/s)
  expect(failureOf(quota, inventoryWith({}, ['cp', 'nfs'])).next).not.toContain('ec2-small')
  expect(failureOf(errorResponse('VpcLimitExceeded')).next).not.toContain('ec2-small')
})

test("the quota's advice sends no account to a region that it may not use", () => {
  const quota = errorResponse('VcpuLimitExceeded')
  expect(failureOf(quota, inventoryWith(), 'us-east-2').next).toContain('the two hosts of inventory/ec2-small.yaml')
  expect(failureOf(quota, inventoryWith({ academy: true }), 'us-east-1').next).not.toContain('ec2-small')
})

test.each([
  ['ec2-no-credentials', { status: 0, code: 'CredentialsProviderError', message: 'Could not load credentials' }],
  ['ec2-credentials-refused', errorResponse('AuthFailure')],
  ['ec2-credentials-expired', errorResponse('RequestExpired')],
])("%s has Academy's advice only for a lab in Academy", (code, response) => {
  const failure = failureOf(response, inventoryWith({ academy: true }), 'us-east-1')
  expect(failure).toMatchObject({ code, next: expect.stringContaining('AWS Details > AWS CLI') })
  expect(failure.next).not.toMatch(/aws (configure|sso|sts)/)
  expect(failureOf(response).next).not.toContain('AWS Details')
})

test("keys in the environment are named, because they hide the file with Academy's new ones", () => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'ASIA')
  expect(failureOf(errorResponse('AuthFailure'), inventoryWith({ academy: true })).next).toContain(
    'unset AWS_ACCESS_KEY_ID',
  )
})
