/** Converts `depends_on` into an init container. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ImageEntry } from '../../../../engine/inventory/app-entry.ts'
import type { Container } from '../../../../kube/api/schema.ts'
import { isJob, mayExit } from './jobs.ts'
import { isHeadless, listPorts } from './network.ts'
import type { ServiceContext } from './scope.ts'

/** The arguments of depends-on.sh. */
function listWaitArguments(scope: ServiceContext): readonly string[] {
  const { project, service, hosts, warn } = scope
  return Object.entries(service.depends_on ?? {}).flatMap(([key, { condition }]) => {
    const [other, name] = [project.services[key], hosts.nameFor(key.toLowerCase())]
    if (!other || (other.deploy?.replicas ?? other.scale) === 0) return []
    const port = listPorts(other).find(({ protocol }) => protocol === 'tcp')?.target
    if (isJob(scope, key))
      warn(`it does not wait for the Job ${name} to complete, and is restarted if it fails meanwhile`)
    else if (condition !== 'service_healthy') return isHeadless(other) && !mayExit(scope, key) ? `started:${name}` : []
    else if (isHeadless(other)) return `healthy:${name}`
    else if (port) return `healthy:${name}:${port}`
    return []
  })
}

/** The init container's image is built from a base image in the mirror, so it needs no registry. */
export function convertDependencies(
  scope: ServiceContext,
  { files, images }: { files: Map<string, string>; images: Map<string, ImageEntry> },
): readonly Container[] {
  const args = listWaitArguments(scope)
  if (args.length === 0) return []
  const image = scope.hosts.nameFor(' depends-on')
  const [context, dockerfile] = [join(scope.root, 'k8s'), `${image}.Dockerfile`]
  files.set('depends-on.sh', readFileSync(new URL('./depends-on.sh', import.meta.url), 'utf8'))
  files.set(dockerfile, 'FROM debian:13-slim\nCOPY depends-on.sh /\nENTRYPOINT ["bash", "/depends-on.sh"]\n')
  images.set(image, { context, dockerfile: join(context, dockerfile) })
  const env = [{ name: 'NAMESPACE', valueFrom: { fieldRef: { fieldPath: 'metadata.namespace' } } }]
  return [{ name: image, image, args: [...args], env }]
}
