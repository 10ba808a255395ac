// The forms in which a user writes a check, and the outcome of one that cannot run.
import * as z from 'zod'
import { listOf, strictObject } from '../../engine/inventory/provider-fields.ts'
import { counts, expected, fields } from './expectations.ts'

export const matching = (what: string, pattern: RegExp) => z.string({ error: what }).regex(pattern, { error: what })
export const between = (what: string, least: number, most: number) => {
  const error = `${what} from ${least} to ${most}`
  return z.number({ error }).min(least, { error }).max(most, { error })
}
export const name = matching('a name of letters, digits, dots and dashes', /^[A-Za-z0-9][\w.-]{0,62}$/)
export const namespacePattern = /^[a-z0-9][a-z0-9-]*$/
export const namespace = matching('a namespace', namespacePattern)
export const subjectPattern = /^(?:(?:serviceaccount|sa)\/(?:([a-z0-9-]+):)?([a-z0-9.-]+)|(user|group)\/(\S+))$/
export const actionPattern = /^([a-z*]+(?:,[a-z*]+)*) ([A-Za-z*][\w.-]*)(?:\/(\S+))?(?: (-A|-n [a-z0-9-]+))?$/

export const verbs =
  'get list watch create update patch delete deletecollection impersonate bind escalate approve sign use *'

const anAction = 'VERB RESOURCE, such as "get pods", "get pods/log" or "list secrets -A"'
const action = matching(anAction, actionPattern)
const actions = z.union([action, z.array(action).min(1, { error: 'at least one action' })], { error: anAction })

/** Each form of a check, with these further fields. */
export const formsWith = <Common extends z.ZodRawShape>(common: Common) => ({
  get: strictObject('a check', {
    ...common,
    get: matching('KIND or KIND/NAME, such as deployment/web', /^[A-Za-z][\w.-]*(\/\w[^\s/]*)?$/),
    namespace: namespace.optional(),
    selector: matching('a label selector such as app=web', /\S/).optional(),
    serves: between('a port', 1, 65535)
      .optional()
      .describe('Selects the Services with this port, or their EndpointSlices, pods or workloads, under any names.'),
    where: fields.optional().describe('Selects only the objects that have these fields.'),
    count: expected.optional().describe('Number of selected objects. Only `count: 0` passes without any.'),
    expect: fields.optional().describe('Fields that every selected object must have.'),
    distinct: counts.optional().describe('Number of different values of a field among the selected objects.'),
    rollout: z.literal('complete', { error: 'complete' }).optional().describe('All pods are up to date and available.'),
    mounts: z
      .record(z.string(), fields, { error: 'paths with their volumes, such as { /data: { claim: data } }' })
      .optional()
      .describe('By path: claim, container, persistentVolume, and the fields of the volumeMount and its volume.'),
  }),
  http: strictObject('a check', {
    ...common,
    http: matching('service/NAME or ingress/NAME', /^(service|ingress)\/[a-z0-9][a-z0-9.-]*$/),
    namespace: namespace.optional(),
    port: between('a port', 1, 65535).optional().describe('Of a Service with several ports; default: the first.'),
    host: matching('a host name', /^[a-z0-9][a-z0-9.-]*$/)
      .optional()
      .describe('Of an Ingress with several rules; default: the first.'),
    path: matching('a path that begins with /', /^\/\S*$/).default('/'),
    expect: strictObject('status and body', { status: expected.default(200), body: expected.optional() }).prefault({}),
  }),
  run: strictObject('a check', {
    ...common,
    run: matching('a shell command', /\S/).describe('Runs as root, after the user has agreed.'),
    on: matching('hosts or groups, such as workers', /\S/).describe('The command must pass on all of them.'),
    timeout: between('seconds', 1, 3600).default(30),
    disturbs: z.boolean({ error: 'true or false' }).default(false).describe('It changes the lab: needs --disturb.'),
    expect: strictObject('status and output', { status: expected.default(0), output: expected.optional() }).prefault(
      {},
    ),
  }),
  verify: strictObject('a check', {
    ...common,
    verify: z
      .union([name, z.array(name).min(1, { error: 'at least one id' })], { error: 'a verify check id, or a list' })
      .describe('Checks of `andamio verify`, in order. All must pass.'),
  }),
  as: strictObject('a check', {
    ...common,
    as: matching('serviceaccount/NAME, serviceaccount/NAMESPACE:NAME, user/NAME or group/NAME', subjectPattern),
    namespace: namespace.optional(),
    can: actions.optional().describe('What RBAC must allow the subject.'),
    cannot: actions.optional().describe('What RBAC must deny it.'),
  }),
  nodePorts: strictObject('a check', {
    ...common,
    nodePorts: listOf('NodePorts', between('a port', 1, 65535))
      .min(1, { error: 'at least one NodePort' })
      .describe('Each must lead to ready pods that listen on its targetPort. No connection is made.'),
  }),
})

type Forms = ReturnType<typeof formsWith<Record<never, never>>>
export type Form = keyof Forms
export type CheckOf<F extends Form> = z.infer<Forms[F]>

export type Warn = (warning: string) => void

/** The check could not run, which says nothing about the student's work. */
export class NotGraded extends Error {}
