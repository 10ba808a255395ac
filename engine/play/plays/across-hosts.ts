/** Validates resources that involve other hosts, before any resource of the list is applied. */
import type { AnyResource } from '../../resource/resource.ts'
import { didYouMean } from '../../suggest.ts'
import { PlaybookError } from '../ending/playbook-error.ts'
import type { Run } from '../run/run.ts'

const delegateHosts = ({ around = [] }: AnyResource): readonly string[] => around.flatMap(({ on }) => on)

export function refuseUnknownHosts({ lab }: Run, resource: AnyResource): void {
  const others = [...(resource.readsFrom ?? []), ...delegateHosts(resource)]
  if (others.length === 0) return
  const names = new Set(lab.hosts.map(({ name }) => name))
  const unknownHost = others.find(host => !names.has(host))
  if (unknownHost === undefined) return
  const next = lab.groups.has(unknownHost)
    ? `For a group, write lab.hostsOf('${unknownHost}').`
    : `Correct the name: ${didYouMean(unknownHost, [...names], 'there are')}`
  const where = resource.readsFrom?.includes(unknownHost) ? 'readFrom' : 'around'
  throw new PlaybookError(`${where}: the lab has no host ${unknownHost}`, next, resource)
}

/** Without `serial`, `around` would drain all hosts at once, and leave a load balancer without backends. */
export function refuseDrainOfAll(host: string, resource: AnyResource): void {
  if (delegateHosts(resource).every(other => other === host)) return
  throw new PlaybookError(
    'around needs serial, or its `before` resources would be applied for all hosts at once',
    "Add serial: 1 to the play, or to the role's entry in the inventory. serial: '100%' changes all hosts at once.",
    resource,
  )
}

/** Two files fetched to the same local path would overwrite each other in every run. */
export function refuseSharedFetch({ localFiles: { fetchedFrom } }: Run, host: string, resource: AnyResource): void {
  if (resource.kind !== 'fetch') return
  const source = `${host}:${resource.after?.[0]?.id}`
  const other = fetchedFrom.get(resource.id) ?? source
  if (other !== source)
    throw new PlaybookError(
      `${resource.id} is fetched from both ${other} and ${source}`,
      "Give each file its own name, or each host its own folder: into: 'fetched/' + host.",
      resource,
    )
  fetchedFrom.set(resource.id, source)
}
