// Objects that the API accepts, and that have no effect until an add-on is installed.
import { AndamioError, type Problem } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { type AnyObject, type KindRef, refOf, showRef } from '../../../kube/api/objects.ts'
import { type ClusterReader, listWorkloads } from '../../../kube/api/reader.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { ownerLabelOf, ownerOf } from '../../../kube/manifest/ownership.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { findRefusal, hasSourceRanges } from '../../../systems/service-lb/ports.ts'
import { systems } from '../../inventory/lab-systems.ts'

type Lab = Run['lab']
type Warning = Problem & { readonly part: string }

interface Verdict {
  readonly unserved: readonly AnyObject[]
  /** In place of the rule's. */
  readonly effect?: string
  /** The advice, if installing the add-on would not help. */
  readonly instead?: string | undefined
}

interface Rule extends KindRef {
  /** The system that serves this kind. */
  readonly addon: string
  readonly effect: string
  /** False if the object itself shows that it needs nothing. */
  isWaiting(object: AnyObject): boolean
  judge(waiting: readonly AnyObject[], reader: ClusterReader, lab: Lab): Promise<Verdict>
}

const networking = 'networking.k8s.io'
const has = (object: AnyObject, ...paths: readonly string[]): boolean =>
  paths.some(path => valuesAt(object, path).length > 0)
const is = (object: AnyObject, path: string, value: string): boolean => stringsAt(object, path).includes(value)
const storageClassOf = (object: AnyObject): string => stringsAt(object, 'spec.storageClassName')[0] ?? ''

const rules: readonly Rule[] = [
  {
    apiVersion: `${networking}/v1`,
    kind: 'NetworkPolicy',
    addon: 'policies',
    effect: 'nothing enforces NetworkPolicies, so all traffic passes',
    isWaiting: () => true,
    async judge(waiting, reader, lab) {
      const agents = (await listControllers(reader, lab, 'policies')).filter(workload =>
        valuesAt(workload, 'spec.template.spec.hostNetwork').includes(true),
      )
      const right = { verb: 'list', group: networking, resource: 'networkpolicies' }
      return { unserved: (await isAnyAllowed(reader, agents, right)) ? [] : waiting }
    },
  },
  {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    addon: 'volumes',
    effect: 'it stays Pending without a StorageClass or a PersistentVolume',
    // A claim with a volume's name or with the class "" asks for a volume that is made by hand.
    isWaiting: claim => !has(claim, 'spec.volumeName') && !is(claim, 'spec.storageClassName', ''),
    async judge(waiting, reader) {
      const classes = await listNames(reader, { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass' })
      const volumes = await reader.list({ apiVersion: 'v1', kind: 'PersistentVolume' })
      const offered = [...classes, ...volumes.filter(volume => !has(volume, 'spec.claimRef')).map(storageClassOf)]
      return {
        unserved: waiting.filter(claim => !offered.includes(storageClassOf(claim))),
        instead:
          classes[0] && `Create a volume for it, or create it again with storageClassName: ${classes.join(' or ')}`,
      }
    },
  },
  {
    apiVersion: `${networking}/v1`,
    kind: 'Ingress',
    addon: 'ingress',
    effect: 'no ingress controller serves it',
    isWaiting: ingress => !has(ingress, 'status.loadBalancer.ingress'),
    async judge(waiting, reader, lab) {
      const classes = await listNames(reader, { apiVersion: `${networking}/v1`, kind: 'IngressClass' })
      const unserved = waiting.filter(ingress => {
        const [name = ingress.metadata.annotations?.['kubernetes.io/ingress.class']] = stringsAt(
          ingress,
          'spec.ingressClassName',
        )
        return name === undefined ? classes.length === 0 : !classes.includes(name)
      })
      // A controller need not have an IngressClass.
      const others = unserved.length > 0 ? await listControllers(reader, lab, 'small-ingress') : []
      if (await isAnyAllowed(reader, others, { verb: 'list', group: networking, resource: 'ingresses' }))
        return { unserved: [] }
      return { unserved, instead: classes[0] && `Set its ingressClassName to ${classes.join(' or ')}` }
    },
  },
  {
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    addon: 'metrics',
    effect: 'it gets no metrics, so it never scales by load',
    isWaiting: autoscaler => has(autoscaler, 'spec.metrics.resource', 'spec.metrics.containerResource'),
    async judge(waiting, reader) {
      const apis = await reader.list({ apiVersion: 'apiregistration.k8s.io/v1', kind: 'APIService' })
      return { unserved: apis.some(api => is(api, 'spec.group', 'metrics.k8s.io')) ? [] : waiting }
    },
  },
  {
    apiVersion: 'v1',
    kind: 'Service',
    addon: 'service-lb',
    effect: 'nothing gives a LoadBalancer its external IP',
    isWaiting: service =>
      is(service, 'spec.type', 'LoadBalancer') && !has(service, 'status.loadBalancer.ingress', 'spec.externalIPs'),
    async judge(waiting, reader, lab) {
      const [refusal] = waiting.flatMap(service => findRefusal(service) ?? [])
      if (refusal)
        return {
          unserved: waiting.filter(findRefusal),
          effect: `it has no external IP, because ${refusal}`,
          instead: 'Use its NodePort, or give it another port.',
        }
      const controllers = await listControllers(reader, lab, 'load-balancers', 'service-lb')
      const maySetIp = (verb: string) =>
        isAnyAllowed(reader, controllers, { verb, resource: 'services', subresource: 'status' })
      return {
        unserved: (await maySetIp('update')) || (await maySetIp('patch')) ? [] : waiting,
        instead: lab.provider === 'ec2' ? 'Use its NodePort, or add it to an app, whose ports are opened.' : undefined,
      }
    },
  },
  {
    apiVersion: 'v1',
    kind: 'Service',
    addon: 'service-lb',
    effect: 'its source ranges do not hold, because its port is also its NodePort',
    isWaiting: service =>
      hasSourceRanges(service) &&
      valuesAt(service, 'spec.ports').some(port => fieldAt(port, ['port']) === fieldAt(port, ['nodePort'])),
    judge: async waiting => ({
      // The rule above names those that have no external IP.
      unserved: waiting.filter(service => !findRefusal(service)),
      instead: 'Delete the Service with kubectl, and create it again from a manifest without that nodePort.',
    }),
  },
]

const listNames = async (reader: ClusterReader, kind: KindRef): Promise<readonly string[]> =>
  (await reader.list(kind)).map(({ metadata }) => metadata.name)

/** The user's workloads, and those of these shipped systems. Others, such as Helm's, have rights that they do not use. */
async function listControllers(
  reader: ClusterReader,
  lab: Lab,
  ...shipped: readonly string[]
): Promise<readonly AnyObject[]> {
  const others = systems.filter(({ name }) => !shipped.includes(name)).map(({ name }) => ownerOf(lab.name, name))
  return (await listWorkloads(reader)).filter(workload => !others.includes(ownerLabelOf(workload) ?? ''))
}

/** Recognizes a controller by a right that it cannot work without, whatever its name and image. */
async function isAnyAllowed(
  reader: ClusterReader,
  workloads: readonly AnyObject[],
  resourceAttributes: {
    readonly verb: string
    readonly group?: string
    readonly resource: string
    readonly subresource?: string
  },
): Promise<boolean> {
  const accounts = workloads.map(workload => {
    const [name = 'default'] = stringsAt(workload, 'spec.template.spec.serviceAccountName')
    return `system:serviceaccount:${workload.metadata.namespace}:${name}`
  })
  return (
    await Promise.all([...new Set(accounts)].map(user => reader.isAllowed({ user, resourceAttributes })))
  ).includes(true)
}

async function applyRule(
  { apiVersion, kind, ...rule }: Rule,
  reader: ClusterReader,
  lab: Lab,
): Promise<readonly Warning[]> {
  const objects = await reader.list({ apiVersion, kind })
  // The verdict on its app reports an Ingress that is withheld on purpose.
  const waiting = objects.filter(
    object => !object.metadata.deletionTimestamp && !findWithheldReason(object) && rule.isWaiting(object),
  )
  if (waiting.length === 0) return []
  const { unserved, effect = rule.effect, instead } = await rule.judge(waiting, reader, lab)
  const [first, ...more] = unserved
  if (!first) return []
  const part = showRef(refOf(first))
  const install = lab.manualCluster
    ? 'Install an add-on for it: this lab leaves the cluster to you.'
    : `Add \`${rule.addon}: { installed: true }\` under \`vars:\` in ${lab.file}, then: ${commandFor(lab, 'up')}`
  const message = `${part}${more.length > 0 ? ` (and ${more.length} more)` : ''}: ${effect}`
  return [{ part, message, next: instead ?? install, severity: 'warning' }]
}

/** At most one warning for each kind. An API that fails is left to the other checks. */
export async function findUnserved(run: Pick<Run, 'lab' | 'hosts'>): Promise<readonly Warning[]> {
  try {
    const session = await run.hosts.api(cluster)
    if (session.is !== 'present') return []
    return (await Promise.all(rules.map(rule => applyRule(rule, session.state.reader, run.lab)))).flat()
  } catch (error) {
    if (error instanceof AndamioError) return []
    throw error
  }
}

export const warnOfUnserved = (): Step =>
  defineStep({
    title: 'Look for objects that nothing serves',
    async perform(run: Run): Promise<void> {
      // A plan may be about to install the add-on.
      if (run.options.check || run.hosts.isPartial) return
      for (const { message, next } of await findUnserved(run)) run.ending.remind(`${message}. ${next}`)
    },
  })
