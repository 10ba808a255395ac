import type { AgentOptions } from 'node:https'
import { rootCertificates } from 'node:tls'
import type { EC2, EC2Client, EC2ClientConfig } from '@aws-sdk/client-ec2'
import { unlessAborted, withTimeout } from '../../engine/connection/failures.ts'
import { createProxyAgent, proxyAgentFor } from '../../engine/connection/proxy.ts'
import { AndamioError } from '../../engine/errors.ts'
import { bundleOf, load } from '../../engine/process/bundle.mjs'
import { readText } from '../../engine/state/text-file.ts'
import { readPastedKeys } from './credentials-file.ts'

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

const connectMilliseconds = 10_000
/** The comparison of two accounts is only a guard, and must leave time for the call that waits for it. */
const accountCheckMilliseconds = 20_000

interface SendOptions {
  readonly abortSignal?: AbortSignal
}

type Method = (input: never, options?: SendOptions) => Promise<unknown>

const apiOf = (method: (call: CallName) => Method): Ec2Api =>
  Object.fromEntries(calls.map(call => [call, method(call)])) as unknown as Ec2Api

/** The same API, whose calls end when the signal is aborted, and throw its reason. */
export const withSignal = (api: Ec2Api, abortSignal: AbortSignal): Ec2Api =>
  apiOf(call => input => (api[call] as Method)(input, { abortSignal }))

/**
 * Opens the EC2 client for one region. The SDK is large, so it is loaded only here and on demand. Finds
 * credentials in the order of the AWS CLI, and uses `AWS_ENDPOINT_URL_EC2` if it is set. It has no retries and no
 * timeout for a response: `Requests` adds both.
 */
export function openApi(region: string): Ec2Api {
  const credentials = readEnvironmentKeys()
  // The AWS CLI reads AWS_PROFILE and AWS_DEFAULT_PROFILE (`aws configure list`), the SDK only AWS_PROFILE.
  const { AWS_DEFAULT_PROFILE } = process.env
  if (AWS_DEFAULT_PROFILE && !process.env.AWS_PROFILE) process.env.AWS_PROFILE = AWS_DEFAULT_PROFILE
  const profile = process.env.AWS_PROFILE
  if (credentials === undefined || !profile) return createClient(region, readPastedKeys())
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
  const tls = readCaOptions()
  const credentialRequests = new CredentialRequests(async () => (await openClient()).config.requestHandler)
  const options = {
    region,
    maxAttempts: 1,
    ...(credentials ? { credentials } : {}),
    // Passed on to the code that reads the profile, and to the clients that fetch credentials: STS, SSO and Sign-In.
    mfaCodeProvider: async (serial: string) => {
      throw mfaRequired(region, serial)
    },
    clientConfig: { maxAttempts: 1, requestHandler: credentialRequests },
    ...more,
  }
  const create = async (): Promise<EC2Client> => {
    const [sdk, httpsAgent = tls] = await Promise.all([loadSdk(), createProxyAgent({ ...tls, keepAlive: true })])
    const endpoint = URL.parse(process.env.AWS_ENDPOINT_URL_EC2 ?? '')
    const httpAgent = endpoint?.protocol === 'http:' ? await proxyAgentFor(endpoint) : undefined
    const agents = { httpsAgent, ...(httpAgent && { httpAgent }) }
    return new sdk.EC2Client({ ...options, requestHandler: { connectionTimeout: connectMilliseconds, ...agents } })
  }
  let opened: Promise<EC2Client> | undefined
  const openClient = (): Promise<EC2Client> => {
    opened ??= create()
    return opened
  }
  return apiOf(call => async (input, sendOptions = {}) => {
    const { abortSignal } = sendOptions
    const [sdk, client] = await Promise.all([loadSdk(), openClient()])
    const Command: new (input: never) => unknown = sdk[`${actionOf(call)}Command`]
    try {
      // The SDK ignores the signal while it waits for credentials.
      return await unlessAborted(abortSignal, client.send(new Command(input) as never, sendOptions), noop)
    } catch (error) {
      if (!abortSignal?.aborted) throw credentialRequests.explain(error)
      credentialRequests.abort()
      // After a change of network all pooled connections are dead, and each would cost another timeout.
      client.config.requestHandler.destroy?.()
      throw abortSignal.reason
    }
  })
}

type RequestHandler = EC2Client['config']['requestHandler']

/**
 * The HTTP handler of the clients that fetch credentials. The SDK gives some of them no timeout and no proxy, lets every
 * later call wait for a request that has stalled, and reports a network error as missing credentials.
 */
class CredentialRequests {
  readonly #handler: () => Promise<RequestHandler>
  #underWay = new AbortController()
  /** The error of the last request, if it had no response. */
  #failure: unknown

  constructor(handler: () => Promise<RequestHandler>) {
    this.#handler = handler
  }

  async handle(request: never): Promise<unknown> {
    const { signal: abortSignal } = this.#underWay
    try {
      const response = await (await this.#handler()).handle(request, { abortSignal })
      this.#failure = undefined
      return response
    } catch (error) {
      this.#failure = error
      throw error
    }
  }

  abort(): void {
    this.#underWay.abort()
    this.#underWay = new AbortController()
  }

  /** Replaces an error about credentials with the network error that caused it. */
  explain(error: unknown): unknown {
    return (error as Error).name === 'CredentialsProviderError' ? (this.#failure ?? error) : error
  }
}

type Sdk = typeof import('./sdk.ts')
let loadedSdk: Promise<Sdk> | undefined

function loadSdk(): Promise<Sdk> {
  const entry = 'providers/ec2/sdk.ts'
  // Only the package's ES modules can be tree-shaken.
  const alias = { '@aws-sdk/client-ec2': '@aws-sdk/client-ec2/dist-es/index.js' }
  loadedSdk ??= bundleOf({ name: 'aws-sdk', entries: [entry], alias }).then(bundle => load(bundle, entry))
  return loadedSdk
}

/** Also trusts the certificates in `AWS_CA_BUNDLE`, as the AWS CLI does: a TLS-inspecting proxy has its own CA. */
function readCaOptions(): AgentOptions {
  const { AWS_CA_BUNDLE: bundle, NODE_EXTRA_CA_CERTS: extra } = process.env
  if (!bundle) return {}
  try {
    const files = extra ? [bundle, extra] : [bundle]
    return { ca: [...rootCertificates, ...files.map(file => readText(file, { hasComments: true }))] }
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
  const accountOf = (client: Ec2Api) =>
    findAccountId(withSignal(client, withTimeout(undefined, accountCheckMilliseconds))).catch(() => undefined)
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
