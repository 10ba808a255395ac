import { readFileSync } from 'node:fs'
import type { AgentOptions } from 'node:https'
import { rootCertificates } from 'node:tls'
import type { EC2, EC2Client, EC2ClientConfig } from '@aws-sdk/client-ec2'
import { createProxyAgent } from '../../engine/connection/proxy.ts'
import { AndamioError } from '../../engine/errors.ts'
import { bundleOf, finishStartup, load } from '../../engine/process/bundle.mjs'

/** The EC2 calls that a lab uses: an administrator must permit these. */
export const calls = [
  'associateVpcCidrBlock',
  'attachInternetGateway',
  'authorizeSecurityGroupIngress',
  'createInternetGateway',
  'createRoute',
  'createSecurityGroup',
  'createSubnet',
  'createTags',
  'createVpc',
  'deleteInternetGateway',
  'deleteKeyPair',
  'deleteSecurityGroup',
  'deleteSubnet',
  'deleteTags',
  'deleteVpc',
  'describeImages',
  'describeInstanceTypeOfferings',
  'describeInstances',
  'describeInternetGateways',
  'describeKeyPairs',
  'describeNetworkInterfaces',
  'describeRouteTables',
  'describeSecurityGroups',
  'describeSubnets',
  'describeVolumes',
  'describeVpcs',
  'detachInternetGateway',
  'getConsoleOutput',
  'importKeyPair',
  'modifyInstanceAttribute',
  'modifyInstanceMetadataOptions',
  'replaceRoute',
  'revokeSecurityGroupIngress',
  'runInstances',
  'startInstances',
  'stopInstances',
  'terminateInstances',
] as const

export type CallName = (typeof calls)[number]
/** EC2's API, one method per call. */
export type Ec2Api = Pick<EC2, CallName>

/** `runInstances` -> `RunInstances`, as in IAM and the SDK. */
export const actionOf = (call: CallName) => (call.charAt(0).toUpperCase() + call.slice(1)) as Capitalize<CallName>

/** Timeouts of one request. After a timeout it is sent again. */
const connectMilliseconds = 10_000
const responseMilliseconds = 60_000

/**
 * Opens the EC2 client for one region. The SDK is large, so it is loaded only here and on demand. Finds
 * credentials in the order of the AWS CLI, and uses `AWS_ENDPOINT_URL_EC2` if it is set. Retries are disabled:
 * `withRetries` does them, and reports why.
 */
export function openApi(region: string): Ec2Api {
  const credentials = readEnvironmentKeys()
  // The AWS CLI reads AWS_PROFILE and AWS_DEFAULT_PROFILE (`aws configure list`), the SDK only AWS_PROFILE.
  const { AWS_DEFAULT_PROFILE } = process.env
  if (AWS_DEFAULT_PROFILE && !process.env.AWS_PROFILE) process.env.AWS_PROFILE = AWS_DEFAULT_PROFILE
  const profile = process.env.AWS_PROFILE
  if (credentials === undefined || !profile) return createClient(region)
  // The AWS SDK would prefer the profile, the AWS CLI prefers the keys.
  let accountCheck: Promise<void> | undefined
  return createClient(region, async () => {
    accountCheck ??= refuseTwoAccounts(region, credentials, profile)
    await accountCheck
    return credentials
  })
}

type Credentials = Exclude<EC2ClientConfig['credentials'], undefined>

function createClient(region: string, credentials?: Credentials, more: Pick<EC2ClientConfig, 'logger'> = {}): Ec2Api {
  // This project decides which versions of Node it supports.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true'
  const options = {
    region,
    maxAttempts: 1,
    requestHandler: {
      connectionTimeout: connectMilliseconds,
      requestTimeout: responseMilliseconds,
      httpsAgent: readCaOptions(),
    },
    ...(credentials ? { credentials } : {}),
    // Passed on to the code that reads the profile.
    mfaCodeProvider: async (serial: string) => {
      throw mfaRequired(region, serial)
    },
    ...more,
  }
  let client: EC2Client | undefined
  const method = (call: CallName) => async (input: never) => {
    const sdk = await loadSdk()
    const agent = client ? undefined : await createProxyAgent({ ...options.requestHandler.httpsAgent, keepAlive: true })
    const requestHandler = { ...options.requestHandler, ...(agent && { httpAgent: agent, httpsAgent: agent }) }
    // `clientConfig` is for the clients that fetch credentials, such as that of SSO.
    client ??= new sdk.EC2Client({ ...options, requestHandler, ...(agent && { clientConfig: { requestHandler } }) })
    const Command: new (input: never) => unknown = sdk[`${actionOf(call)}Command`]
    return client.send(new Command(input) as never)
  }
  return Object.fromEntries(calls.map(call => [call, method(call)])) as unknown as Ec2Api
}

type Sdk = typeof import('./sdk.ts')
let loadedSdk: Promise<Sdk> | undefined

function loadSdk(): Promise<Sdk> {
  const entry = 'providers/ec2/sdk.ts'
  // Only the package's ES modules can be tree-shaken.
  const alias = { '@aws-sdk/client-ec2': '@aws-sdk/client-ec2/dist-es/index.js' }
  loadedSdk ??= bundleOf({ name: 'aws-sdk', entries: [entry], alias }).then(bundle => {
    // Startup tuning does not help a run that waits for AWS, and the SDK would grow the heap permanently.
    finishStartup()
    return load(bundle, entry)
  })
  return loadedSdk
}

/** Also trusts the certificates in `AWS_CA_BUNDLE`, as the AWS CLI does: a TLS-inspecting proxy has its own CA. */
function readCaOptions(): AgentOptions {
  const { AWS_CA_BUNDLE: bundle, NODE_EXTRA_CA_CERTS: extra } = process.env
  if (!bundle) return {}
  try {
    return { ca: [...rootCertificates, readFileSync(bundle, 'utf8'), ...(extra ? [readFileSync(extra, 'utf8')] : [])] }
  } catch (error) {
    throw new AndamioError({
      code: 'ec2-not-reached',
      message: 'Cannot read the CA certificates for AWS',
      place: 'AWS_CA_BUNDLE',
      cause: (error as Error).message,
      next: 'Correct AWS_CA_BUNDLE in the environment, or unset it.',
    })
  }
}

function readEnvironmentKeys() {
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_CREDENTIAL_EXPIRATION } = process.env
  if (!AWS_ACCESS_KEY_ID || !AWS_SECRET_ACCESS_KEY) return undefined
  return {
    accessKeyId: AWS_ACCESS_KEY_ID,
    secretAccessKey: AWS_SECRET_ACCESS_KEY,
    ...(AWS_SESSION_TOKEN ? { sessionToken: AWS_SESSION_TOKEN } : {}),
    ...(AWS_CREDENTIAL_EXPIRATION ? { expiration: new Date(AWS_CREDENTIAL_EXPIRATION) } : {}),
  }
}

/**
 * Throws `ec2-credentials-refused` if the environment's keys and the profile belong to different accounts: a lab in one
 * would be created again in the other. If either account cannot be determined, the keys are used.
 */
async function refuseTwoAccounts(region: string, keys: Credentials, profile: string): Promise<void> {
  const accountOf = (client: Ec2Api) => findAccountId(client).catch(() => undefined)
  const [ofKeys, ofProfile] = await Promise.all([
    accountOf(createClient(region, keys)),
    // The SDK would warn on stderr that both are set.
    accountOf(createClient(region, undefined, { logger: silentLogger })),
  ])
  if (ofKeys === undefined || ofProfile === undefined || ofKeys === ofProfile) return
  throw new AndamioError({
    code: 'ec2-credentials-refused',
    message: 'The environment has credentials for two AWS accounts',
    place: `EC2 in ${region}`,
    cause: `AWS_ACCESS_KEY_ID belongs to account ${ofKeys}, and AWS_PROFILE (${profile}) to account ${ofProfile}`,
    next: 'Run either `unset AWS_PROFILE`, or `unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN`.',
  })
}

const noop = () => undefined
const silentLogger = { trace: noop, debug: noop, info: noop, warn: noop, error: noop }

/** Finds the caller's account id: every VPC has a security group `default`, owned by that account. */
export async function findAccountId(api: Pick<Ec2Api, 'describeSecurityGroups'>): Promise<string | undefined> {
  const Filters = [{ Name: 'group-name', Values: ['default'] }]
  const { SecurityGroups = [] } = await api.describeSecurityGroups({ Filters, MaxResults: 5 })
  return SecurityGroups[0]?.OwnerId
}

function mfaRequired(region: string, serial: string): AndamioError {
  const profile = process.env.AWS_PROFILE || 'default'
  return new AndamioError({
    code: 'ec2-no-credentials',
    message: `AWS profile ${profile} requires an MFA code`,
    place: `EC2 in ${region}`,
    cause: `its MFA device is ${serial}`,
    next: `Let the AWS CLI ask for the code, then run the same command again: eval "$(aws configure export-credentials --profile ${profile} --format env)"`,
  })
}
