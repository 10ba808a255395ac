import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { Failure } from '../../engine/report/events.ts'
import { actionOf, type CallName } from './api.ts'
import { describeFileDefect } from './credentials-file.ts'
import { findOwnRegion, locateRegion } from './region.ts'
import { connectTimeout, hasResponse, offlineCodes } from './retry.ts'

/** An EC2 error response, with a readable message. `service` is EC2's own error code. */
export class ServiceError extends AndamioError {
  readonly service: string
  /** EC2's message, in one line. */
  readonly serviceMessage: string
  /** EC2 itself refused every attempt: the call was not carried out. */
  readonly answered: boolean
  /** Every further call would fail too, so a probe throws this instead of reporting `unknown`. */
  readonly fatal: boolean

  constructor(service: string, serviceMessage: string, failure: Failure, cause: unknown, answered: boolean) {
    super(failure, undefined, { cause })
    this.service = service
    this.serviceMessage = serviceMessage
    this.fatal = /credentials/.test(failure.code)
    this.answered = answered
  }
}

export const isServiceError = (error: unknown, ...codes: readonly (string | RegExp)[]): error is ServiceError =>
  error instanceof ServiceError &&
  codes.some(code => (typeof code === 'string' ? code === error.service : code.test(error.service)))

/** The account is on AWS's free plan, which does not allow the instance type. */
export const isFreePlanError = (error: unknown): boolean =>
  error instanceof ServiceError && error.failure.code === 'ec2-free-plan'

export const academyRegions = ['us-east-1', 'us-west-2']

const renewAcademySession =
  'In the Learner Lab, press "Start Lab", and copy "AWS Details > AWS CLI" into ~/.aws/credentials.'

const denied = /^(UnauthorizedOperation|AccessDenied(Exception)?|Client\.UnauthorizedOperation)$/

interface Translation {
  readonly codes: RegExp
  /** Needed if the code alone is ambiguous. */
  readonly messagePattern?: RegExp
  readonly make: (context: ErrorContext) => Failure
}

interface ErrorContext {
  readonly action: string
  readonly region: string
  readonly service: string
  readonly message: string
  readonly inventory: LabHosts | undefined
  readonly hasInstances: boolean
}

const place = ({ region, action }: ErrorContext): string => `EC2 in ${region}, ${action}`

/** The SDK reports a missing profile in the same way as missing credentials. */
const describeProfile = (profile: string | undefined): string =>
  profile ? `; AWS_PROFILE is ${profile}: is it in ~/.aws/config or ~/.aws/credentials?` : ''

/** Keys in the environment hide a profile that would work. */
const adviseOnKeys = (): string =>
  process.env.AWS_ACCESS_KEY_ID && process.env.AWS_PROFILE
    ? ' AWS_ACCESS_KEY_ID overrides AWS_PROFILE: unset it to use the profile.'
    : ''

const isAtAcademy = ({ inventory }: ErrorContext): boolean => inventory?.settings.academy === true

/** Academy's credentials come only from its page, and every session has new ones. */
function adviseOnCredentials(context: ErrorContext, elsewhere: string): string {
  if (!isAtAcademy(context)) return elsewhere
  const { AWS_ACCESS_KEY_ID: key, AWS_PROFILE: profile = 'default' } = process.env
  const hiding = [
    ...(key ? ['AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN'] : []),
    ...(profile === 'default' || profile === '' ? [] : ['AWS_PROFILE']),
  ]
  const unset = hiding.length > 0 ? ` To use its profile default: unset ${hiding.join(' ')}` : ''
  return `${renewAcademySession} Then run the same command again: it continues.${unset}`
}

/** An account from AWS's new sign-up has one region, enforced by a policy that its owner cannot edit. */
function adviseOnControlPolicy({ region, inventory, hasInstances }: ErrorContext): string {
  const down = commandFor(inventory ?? {}, 'down')
  const ask = "the administrator of the account's organization: no IAM policy can permit this."
  if (hasInstances)
    return `Ask ${ask}\nThe lab has instances in ${region}, which cost money. Before any change of region or account, first run ${down}`
  const own = findOwnRegion()
  const line = locateRegion(inventory?.file)
  const edit =
    own && own.region !== region
      ? `${own.source} has the region ${own.region}: write \`region: ${own.region}\` in ${line}.`
      : `For a new account that is eu-north-1, us-east-2 or ap-southeast-2, as the AWS console shows: set \`region\` in ${line}.`
  return `The account may allow only one region. ${edit}\nIf the lab already has instances in ${region}, they would keep costing money, so first run ${down}\nIf the region is right, ask ${ask}`
}

/** Every instance type of the free plan has two vCPUs, so only fewer hosts help. */
function adviseOnQuota(context: ErrorContext): string {
  const { service, region, inventory } = context
  const raise = 'request a higher quota (Service Quotas in the console)'
  if (service !== 'VcpuLimitExceeded' || inventory === undefined || inventory.hosts.length <= 2 || isAtAcademy(context))
    return `Remove what is not needed in this region, ${raise}, or use fewer or smaller hosts. down removes what was created so far.`
  return [
    `Stop other instances in this region, or ${raise}, and run the same command again.`,
    `Or remove this lab: ${commandFor(inventory, 'down')}`,
    // ec2-small is in eu-north-1, which an account on another continent may not use.
    inventory.apps || !region.startsWith('eu-')
      ? `Then give it the two hosts of inventory/ec2-small.yaml, which fit a quota of 5 vCPUs.`
      : `Then build one that fits a quota of 5 vCPUs, in eu-north-1: ${commandFor({ asked: { inventory: 'ec2-small' } }, 'up')}`,
  ].join('\n')
}

/** From specific to general. The last one matches everything. */
const translations: readonly Translation[] = [
  {
    codes: /^CredentialsProviderError$|^CredentialsError$/,
    make: context => ({
      code: 'ec2-no-credentials',
      message: 'There are no credentials for AWS',
      place: place(context),
      cause: `${context.message}${describeProfile(process.env.AWS_PROFILE)}${describeFileDefect()}`,
      next: adviseOnCredentials(
        context,
        'Configure them as for the AWS CLI: `aws configure`, `aws sso login`, AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
      ),
    }),
  },
  {
    codes: /^(ExpiredToken(Exception)?|RequestExpired|TokenRefreshRequired|InvalidSession)$/,
    make: context => ({
      code: 'ec2-credentials-expired',
      message: 'The credentials for AWS have expired',
      place: place(context),
      cause: `${context.message}${describeFileDefect()}`,
      next: adviseOnCredentials(
        context,
        `Get new ones (\`aws sso login\`, a new session token, or "Start Lab" at AWS Academy), and run the same command again: it continues.${adviseOnKeys()}`,
      ),
    }),
  },
  {
    codes:
      /^(AuthFailure|InvalidClientTokenId|UnrecognizedClientException|SignatureDoesNotMatch|InvalidAccessKeyId|OptInRequired|MissingAuthenticationToken|IncompleteSignature)$/,
    make: context => ({
      code: 'ec2-credentials-refused',
      message: 'AWS does not accept the credentials',
      place: place(context),
      cause: `${context.message}${describeFileDefect()}`,
      next: adviseOnCredentials(
        context,
        `Check which ones are used (\`aws sts get-caller-identity\`), and whether their account may use this region.${adviseOnKeys()}`,
      ),
    }),
  },
  {
    codes: /^(PendingVerification|Blocked)$/,
    make: context => ({
      code: 'ec2-credentials-refused',
      message: 'AWS does not let this account create anything here yet',
      place: place(context),
      cause: context.message,
      next: 'Wait for the mail in which AWS says that the account is verified, or ask its support; then run the same command again.',
    }),
  },
  {
    // Academy revokes a session's credentials with this policy.
    codes: denied,
    messagePattern: /policy\/voc-cancel-cred/,
    make: context => ({
      code: 'ec2-credentials-expired',
      message: 'The AWS Academy session has ended',
      place: place(context),
      cause: `${context.message}${describeFileDefect()}`,
      next: adviseOnCredentials(
        context,
        `${renewAcademySession} Then run the same command again: it continues.${adviseOnKeys()}`,
      ),
    }),
  },
  {
    // The role of Academy's students, who cannot change its policy. Not every denial names the policy.
    codes: denied,
    messagePattern: /assumed-role\/voclabs\//,
    make: context => ({
      code: 'ec2-not-permitted',
      message: `AWS Academy does not permit ec2:${context.action} in ${context.region}`,
      place: place(context),
      cause: context.message,
      next: academyRegions.includes(context.region)
        ? `The session may have ended. ${renewAcademySession} If it is running, compare your inventory with inventory/academy.yaml.`
        : `Academy allows only ${academyRegions.join(' and ')}: change \`region\` in ${locateRegion(context.inventory?.file)}${isAtAcademy(context) || context.inventory?.apps ? '' : ', or give --inventory academy'}.`,
    }),
  },
  {
    codes: /^InvalidParameterCombination$/,
    messagePattern: /not eligible for Free Tier/i,
    make: context => ({
      code: 'ec2-free-plan',
      message: 'The free plan of this AWS account does not allow an instance type of the lab',
      place: place(context),
      cause: context.message,
      next: 'Give every host one of these as `type` or in `otherTypes`: t3.micro (1 GiB), t3.small (2 GiB), c7i-flex.large (4 GiB), m7i-flex.large (8 GiB). Or upgrade the account to the paid plan.',
    }),
  },
  {
    // Either an explicit deny in such a policy, or none of them allows the action.
    codes: denied,
    messagePattern: /service control policy/,
    make: context => ({
      code: 'ec2-not-permitted',
      message: `A service control policy denies ec2:${context.action} in ${context.region}`,
      place: place(context),
      cause: context.message,
      next: adviseOnControlPolicy(context),
    }),
  },
  {
    codes: denied,
    make: context => ({
      code: 'ec2-not-permitted',
      message: `These credentials do not permit ec2:${context.action}`,
      place: place(context),
      cause: context.message,
      next: 'Add this action to their IAM policy; docs/guides/ec2.md lists all permissions that a lab needs.',
    }),
  },
  {
    codes: /^(VcpuLimitExceeded|InstanceLimitExceeded|\w*LimitExceeded|MaxSpotInstanceCountExceeded)$/,
    make: context => ({
      code: 'ec2-quota',
      message: 'A quota of the account is reached',
      place: place(context),
      cause: context.message,
      next: adviseOnQuota(context),
    }),
  },
  {
    codes: /^(Insufficient\w*Capacity|InsufficientCapacity\w*|Server\.InsufficientInstanceCapacity)$/,
    make: context => ({
      code: 'ec2-no-capacity',
      message: 'No EC2 capacity for this instance type',
      place: place(context),
      cause: context.message,
      next: 'In the inventory, add `zones` under `ec2` or `otherTypes` to the host. Or run again later.',
    }),
  },
  {
    codes: /^(InvalidAMIID\.\w+|InvalidImageID\.?\w*)$/,
    make: context => ({
      code: 'ec2-image-unknown',
      message: 'There is no such image in this region',
      place: place(context),
      cause: context.message,
      next: 'AMI IDs are regional: set `image` under `ec2` in the inventory to an AMI of this region.',
    }),
  },
  {
    codes: /^InvalidSubnetI[Dd]\.\w+$/,
    make: context => ({
      code: 'ec2-subnet-elsewhere',
      message: 'There is no such subnet in this region',
      place: place(context),
      cause: context.message,
      next: 'A subnet belongs to one region: correct `subnet` or `region` under `ec2` in the inventory.',
    }),
  },
  {
    codes: /^InsufficientFreeAddressesInSubnet$/,
    make: context => ({
      code: 'subnet-small',
      message: 'The subnet has no room for another host',
      place: place(context),
      cause: context.message,
      next:
        'Set another `subnet` under `ec2` in the inventory, or free addresses in this one: stopped instances ' +
        'keep theirs.',
    }),
  },
  {
    codes: new RegExp(`${offlineCodes.source}|^(getaddrinfo|EAI_AGAIN|ERR_PROXY_TUNNEL)$`),
    make: context => ({
      code: 'ec2-not-reached',
      message: `Cannot reach EC2 in ${context.region}`,
      place: place(context),
      cause: context.message,
      next: 'Check that `region` in the inventory exists (such as eu-west-1), and that this machine reaches the internet directly or by HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT.',
    }),
  },
  {
    codes: /^TimeoutError$/,
    messagePattern: connectTimeout,
    make: context => ({
      code: 'ec2-not-reached',
      message: `Cannot reach EC2 in ${context.region}`,
      place: place(context),
      cause: 'the connection timed out: the DNS server does not answer, or a firewall drops the packets',
      next: `Check that this machine resolves ec2.${context.region}.amazonaws.com, and reaches it directly or by HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT.`,
    }),
  },
  {
    codes: /^(SELF_SIGNED_CERT_IN_CHAIN|DEPTH_ZERO_SELF_SIGNED_CERT|UNABLE_TO_\w+|CERT_\w+|ERR_TLS_\w+)$/,
    make: context => ({
      code: 'ec2-not-reached',
      message: `The certificate of EC2 in ${context.region} is not trusted`,
      place: place(context),
      cause: context.message,
      next: 'If a proxy in your network inspects TLS, set AWS_CA_BUNDLE to its CA certificate, as for the AWS CLI.',
    }),
  },
  {
    codes: /^(InvalidParameterValue|InvalidInstanceType|Unsupported)$/,
    messagePattern: /instance ?type/i,
    make: context => ({
      code: 'ec2-type-unknown',
      message: 'This instance type does not exist here',
      place: place(context),
      cause: context.message,
      next: 'Correct `type` in the inventory, or `zones`: not every zone has every type (aws ec2 describe-instance-type-offerings).',
    }),
  },
  {
    codes: /.*/,
    make: context => ({
      code: 'ec2-refused',
      message: `EC2 did not carry out ${context.action}`,
      place: place(context),
      cause: `${context.service}: ${context.message}`,
      next: 'Fix the cause above, then run the same command again. It finds existing resources by their tags.',
    }),
  },
]

/** AWS refuses signatures whose time is five minutes off. The response's Date is later than the signature's. */
const maxSkewMinutes = 4

/** Undefined unless the response's Date shows that this machine's clock has spoilt the signature. */
function findClockFailure(error: unknown, context: ErrorContext): Failure | undefined {
  if (!/^(AuthFailure|RequestExpired|SignatureDoesNotMatch)$/.test(context.service)) return undefined
  const { date = '' } = (error as { $response?: { headers?: { date?: string } } }).$response?.headers ?? {}
  const minutes = Math.round((Date.parse(date) - Date.now()) / 60_000)
  if (!(Math.abs(minutes) > maxSkewMinutes)) return undefined
  return {
    code: 'ec2-credentials-expired',
    message: `This machine's clock is ${Math.abs(minutes)} minutes ${minutes > 0 ? 'behind' : 'ahead of'} that of AWS`,
    place: place(context),
    cause: context.message,
    next: 'Set the clock and its time zone, then run the same command again. WSL takes the time from Windows after: wsl.exe --shutdown',
  }
}

interface Circumstances {
  /** An earlier attempt of this call may have been carried out. */
  readonly hasLostResponse?: boolean
  readonly inventory?: LabHosts | undefined
  /** This run has seen instances of the lab, so the account may use the region. */
  readonly hasInstances?: boolean | undefined
}

export function serviceError(
  error: unknown,
  call: CallName,
  region: string,
  { hasLostResponse, inventory, hasInstances = false }: Circumstances = {},
): ServiceError {
  const { name, message, code } = error as { name?: string; message?: string; code?: string }
  const service = (/^(Aggregate|Type)?Error$/.test(name ?? '') ? code : name) ?? code ?? 'Error'
  // Messages may have several lines.
  const serviceMessage = (message || code || String(error)).replace(/\s+/g, ' ')
  const kind = translations.find(
    ({ codes, messagePattern }) => codes.test(service) && (messagePattern?.test(serviceMessage) ?? true),
  ) as Translation
  const context = { action: actionOf(call), region, service, message: serviceMessage, inventory, hasInstances }
  return new ServiceError(
    service,
    serviceMessage,
    findClockFailure(error, context) ?? kind.make(context),
    error,
    hasResponse(error) && !hasLostResponse,
  )
}
