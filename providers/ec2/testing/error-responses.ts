/** An error response of EC2. */
export interface ErrorResponse {
  readonly status: number
  readonly code: string
  readonly message: string
}

type FormatMessage = (...names: readonly string[]) => string

/**
 * All errors that the EC2 test doubles can return, with HTTP status and message. The codes are from "Error codes for
 * the Amazon EC2 API" in its API reference. Status and messages are from real responses in public logs of
 * hashicorp/terraform-provider-aws and other provisioners, unless another source is named.
 */
const errors = {
  AuthFailure: [401, () => 'AWS was not able to validate the provided access credentials'],
  DependencyViolation: [400, (id = '', action = '') => dependencyMessage(id, action)],
  // moto 5.2.1, ec2/exceptions.py.
  DryRunOperation: [412, () => 'Request would have succeeded, but DryRun flag is set.'],
  IdempotentInstanceTerminated: [
    400,
    // Until January 2025 AWS returned the terminated instance again: boto/boto3#4406.
    () =>
      'The client token you have provided is associated with a terminated instance. Please use a different client token.',
  ],
  IdempotentParameterMismatch: [
    400,
    // ubicloud/ubicloud#5898.
    () => 'Arguments on this idempotent request are inconsistent with arguments used in previous request(s).',
  ],
  InsufficientFreeAddressesInSubnet: [
    400,
    () => 'The specified subnet does not have enough free addresses to satisfy the request.',
  ],
  // A server error according to the API reference, so its status is 5xx.
  InsufficientInstanceCapacity: [
    500,
    (type, zone) =>
      `We currently do not have sufficient ${type} capacity in the Availability Zone you requested (${zone}). Our system will be working on provisioning additional capacity.`,
  ],
  'InvalidAMIID.NotFound': [400, id => `The image id '[${id}]' does not exist`],
  'InvalidGroup.NotFound': [400, id => `The security group '${id}' does not exist`],
  // From the example in the API reference.
  'InvalidInstanceID.NotFound': [400, id => `The instance ID '${id}' does not exist`],
  'InvalidInternetGatewayID.NotFound': [400, id => `The internetGateway ID '${id}' does not exist`],
  'InvalidKeyPair.NotFound': [400, name => `The key pair '${name}' does not exist`],
  // LinkedInLearning/learning-terraform-3087701#345.
  InvalidParameterCombination: [
    400,
    () =>
      "The specified instance type is not eligible for Free Tier. For a list of Free Tier instance types, run 'describe-instance-types' with the filter 'free-tier-eligible=true'.",
  ],
  InvalidParameterValue: [400, type => `Invalid value '${type}' for InstanceType.`],
  'InvalidSubnetID.NotFound': [400, id => `The subnet ID '${id}' does not exist`],
  'InvalidVpcID.NotFound': [400, id => `The vpc ID '${id}' does not exist`],
  // From the API reference. The real message is not known.
  MissingInput: [400, () => 'An input parameter is missing.'],
  // moto 5.2.1, ec2/exceptions.py.
  OperationNotPermitted: [
    400,
    id =>
      `The instance '${id}' may not be terminated. Modify its 'disableApiTermination' instance attribute and try again.`,
  ],
  OptInRequired: [
    401,
    () => 'You are not subscribed to this service. Please go to http://aws.amazon.com to subscribe.',
  ],
  PendingVerification: [
    400,
    () =>
      'Your request for accessing resources in this region is being validated, and you will not be able to launch additional resources in this region until the validation is complete.',
  ],
  RequestExpired: [400, () => 'Request has expired.'],
  RequestLimitExceeded: [503, () => 'Request limit exceeded.'],
  RulesPerSecurityGroupLimitExceeded: [400, () => 'The maximum number of rules per security group has been reached.'],
  // Newer messages name the resource that may not be used.
  UnauthorizedOperation: [
    403,
    (action = '', thing) =>
      `You are not authorized to perform this operation.${thing === undefined ? '' : ` User: arn:aws:iam::123456789012:user/me is not authorized to perform: ec2:${action} on resource: arn:aws:ec2:eu-west-1:123456789012:${thing} because no identity-based policy allows the ec2:${action} action.`}`,
  ],
  Unsupported: [
    400,
    (type, zone) =>
      `Your requested instance type (${type}) is not supported in your requested Availability Zone (${zone}). Please retry your request by not specifying an Availability Zone or choosing another one.`,
  ],
  VcpuLimitExceeded: [
    400,
    () =>
      'You have requested more vCPU capacity than your current vCPU limit of 5 allows for the instance bucket that the specified instance type belongs to. Please visit http://aws.amazon.com/contact-us/ec2-request to request an adjustment to this limit.',
  ],
  VpcLimitExceeded: [400, () => 'The maximum number of VPCs has been reached.'],
} as const satisfies Record<string, readonly [status: number, format: FormatMessage]>

function dependencyMessage(id: string, action: string): string {
  if (id.startsWith('sg-')) return `resource ${id} has a dependent object`
  if (action === 'DetachInternetGateway')
    return `Network ${id} has some mapped public address(es). Please unmap those public address(es) before detaching the gateway.`
  return `The ${id.split('-')[0]} '${id}' has dependencies and cannot be deleted.`
}

export type Ec2ErrorCode = keyof typeof errors

/** `names` fill in the message: an id, or type and zone. */
export function errorResponse(code: Ec2ErrorCode, ...names: readonly string[]): ErrorResponse {
  const [status, format]: readonly [number, FormatMessage] = errors[code]
  return { status, code, message: format(...names) }
}

/** A denial in an AWS Academy account, from students' public Terraform logs. Older messages name no policy. */
export const academyDenial = (action: string, policy?: string): ErrorResponse => ({
  ...errorResponse('UnauthorizedOperation'),
  message: `You are not authorized to perform this operation. User: arn:aws:sts::123456789012:assumed-role/voclabs/user1=student is not authorized to perform: ec2:${action} with an explicit deny in an identity-based policy${policy ? `: arn:aws:iam::123456789012:policy/${policy}` : ''}`,
})

/** A denial by a policy of the account's organization: ekristen/aws-nuke#387. */
export const organizationDenial = (action: string): ErrorResponse => ({
  ...errorResponse('UnauthorizedOperation'),
  message: `You are not authorized to perform this operation. User: arn:aws:iam::123456789012:user/me is not authorized to perform: ec2:${action} with an explicit deny in a service control policy`,
})

/** The same error as the AWS SDK throws it. */
export function sdkError(code: Ec2ErrorCode, ...names: readonly string[]): Error {
  const { status, message } = errorResponse(code, ...names)
  return Object.assign(new Error(message), { name: code, $metadata: { httpStatusCode: status } })
}

/** The error of a request that cannot leave this machine, as Node's `net` and `dns` throw it. */
export function networkError(code: string): Error {
  const isLookup = code === 'ENOTFOUND' || code === 'EAI_AGAIN'
  const [syscall, target] = isLookup ? ['getaddrinfo', 'ec2.eu-west-1.amazonaws.com'] : ['connect', '192.0.2.1:443']
  return Object.assign(new Error(`${syscall} ${code} ${target}`), { code, syscall })
}
