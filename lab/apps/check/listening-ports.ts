/** Ports of probes and containers on which a built image does not seem to listen. */

import { lstatSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { listContext } from '../../../kube/images/context-files.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import type { ParsedObject } from '../../../kube/manifest/read/parsed.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, fieldsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { type BuildOf, type Dockerfile, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import { locate } from '../read/field-location.ts'
import type { Finding } from './finding.ts'

/** Probes of a built image on a port that neither the manifests, nor the Dockerfile, nor its sources name. */
export const findMisdirectedProbes = (
  catalog: Catalog,
  objects: readonly Declared[],
  buildOf: BuildOf,
): readonly Finding[] =>
  objects.flatMap(declared =>
    containerFields(declared.object).flatMap((container): Finding | [] => {
      const { object, bundle } = declared
      const declaredPorts = valuesAt(container.value, 'ports.containerPort')
      const probes = ['liveness', 'startup', 'readiness'].flatMap(kind =>
        ['httpGet', 'tcpSocket', 'grpc']
          .flatMap(method => fieldsAt([container], `${kind}Probe.${method}.port`))
          .filter(({ value }) => typeof value === 'number' && !declaredPorts.includes(value))
          .map(field => ({ ...field, kind })),
      )
      const dockerfile =
        probes[0] && declaredPorts[0] ? readDockerfileOf(buildOf(declared, imageOf(container))) : undefined
      if (!dockerfile) return []
      const settings = [
        dockerfile.instructions.map(({ text }) => text),
        ['ports', 'env', 'command', 'args'].map(field =>
          fieldsAt(containerFields(object), field).map(({ value }) => value),
        ),
        catalog.ofKind('ConfigMap').flatMap(other => (other.bundle === bundle ? [other.object.data] : [])),
      ]
      const numbers: readonly string[] = JSON.stringify(settings).match(/\d+/g) ?? []
      const probe = probes.find(
        ({ value }) => !numbers.includes(String(value)) && !mayListenOn(dockerfile, Number(value), bundle.documents),
      )
      if (!probe) return []
      return {
        declared,
        path: probe.path,
        message: `${declared.id} has a ${probe.kind} probe on the port ${probe.value}, but its container declares only ${declaredPorts.join(', ')}`,
        next: `Write \`port: ${declaredPorts[0]}\`. If nothing listens on ${probe.value}, ${probe.kind === 'readiness' ? 'the pod never becomes ready' : 'the container is restarted again and again'}.`,
        severity: 'warning',
      }
    }),
  )

/** Warns of containers whose ports match no `EXPOSE` port, unless a setting may change the program's port. */
export function findUnexposedPorts(
  dockerfile: Dockerfile,
  documents: readonly ParsedObject[],
  isBuilt: (image: string) => boolean,
): readonly string[] {
  const instructions = dockerfile.stages.at(-1)?.instructions ?? []
  const exposed = instructions.filter(({ name }) => name === 'EXPOSE')
  const [first] = exposed
  if (!first || exposed.some(({ text }) => /[$-]/.test(text))) return []
  const configMaps = documents.flatMap(({ object }) => (object.kind === 'ConfigMap' ? [object.data] : []))
  return documents.flatMap(document =>
    containerFields(document.object).flatMap(container => {
      const ports = fieldsAt([container], 'ports.containerPort')
      const [image, command, args] = ['image', 'command', 'args'].map(field => fieldAt(container.value, [field]))
      if (!ports[0] || !isBuilt(String(image)) || command || args) return []
      const settings = [instructions.map(({ text }) => text), valuesAt(container.value, 'env.value'), configMaps]
      const numbers: readonly string[] = JSON.stringify(settings).match(/\d+/g) ?? []
      if (ports.some(({ value }) => numbers.includes(String(value)))) return []
      if (ports.some(({ value }) => mayListenOn(dockerfile, Number(value), documents))) return []
      return `${locate(document, ports[0].path)}: the container has the port ${ports[0].value}, but ${dockerfile.placeOf(first.line)} exposes ${first.text}. Use the program's listening port in both files, and as the Service's targetPort`
    }),
  )
}

const maxSourceBytes = 256 * 1024

/** Whether the base image or a source file uses this port. If so, an `EXPOSE` of another port is just outdated. */
function mayListenOn(
  { build, stages, sources }: Dockerfile,
  port: number,
  manifests: readonly ParsedObject[],
): boolean {
  const isWebServer = /\/library\/(nginx|httpd|caddy):/.test(stages.at(-1)?.images[0]?.reference ?? '')
  if (isWebServer && port === 80) return true
  const skipped = new Set(manifests.map(({ file }) => resolve(file)))
  const number = new RegExp(`(?<![\\w.])${port}(?![\\w.])`)
  try {
    return listContext(build, sources)
      .filter(file => !/(^|\/)(\.git|node_modules)\/|\.(md|css|svg|lock)$|lock\.json$|compose[^/]*$/.test(file))
      .map(file => join(build.folder, file))
      .filter(file => !skipped.has(file) && lstatSync(file).isFile() && lstatSync(file).size < maxSourceBytes)
      .flatMap(file => readFileSync(file, 'latin1').split('\n'))
      .some(line => number.test(line) && /listen|port|addr|bind|serve/i.test(line))
  } catch {
    // A file that cannot be read is reported when the context is hashed.
    return false
  }
}
