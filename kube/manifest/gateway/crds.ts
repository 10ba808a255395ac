/** The CRDs of Gateway API's standard channel. They are another project's source, so they are fetched by checksum. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import { defineFact } from '../../../engine/play/roles/fact.ts'
import type { Late } from '../../../engine/resource/late.ts'
import { readRequiredJson, writeFileAtomically } from '../../../engine/state/atomic.ts'
import { gatewayGroup } from '../../api/kinds.ts'
import type { AnyObject } from '../../api/objects.ts'
import { versions } from '../../versions.ts'
import type { Document } from '../catalog.ts'
import { downloadManifest, sha256Of } from '../read/download.ts'
import { parseManifests } from '../read/parse.ts'
import { cacheFile } from '../read/renderers.ts'

/** The release that the lab's Traefik is built for. The checksum is of the parsed CRDs, wherever they come from. */
export const gatewayApi = {
  version: `v${versions.gatewayApi.version}`,
  sha256: '4f20b04194e455375360b799cfa91acc84457a6661df6c7bcbd528afeb486a09',
}

const releaseUrl = `https://github.com/kubernetes-sigs/gateway-api/releases/download/${gatewayApi.version}/standard-install.yaml`

export const gatewayCrdsFact = defineFact<readonly AnyObject[]>('the CRDs of Gateway API')

const kinds = [
  { kind: 'BackendTLSPolicy', plural: 'backendtlspolicies', versions: ['v1'] },
  { kind: 'GatewayClass', plural: 'gatewayclasses', versions: ['v1beta1', 'v1'], scope: 'Cluster' },
  { kind: 'Gateway', plural: 'gateways', versions: ['v1beta1', 'v1'] },
  { kind: 'GRPCRoute', plural: 'grpcroutes', versions: ['v1'] },
  { kind: 'HTTPRoute', plural: 'httproutes', versions: ['v1beta1', 'v1'] },
  { kind: 'ListenerSet', plural: 'listenersets', versions: ['v1'] },
  { kind: 'ReferenceGrant', plural: 'referencegrants', versions: ['v1beta1', 'v1'] },
  { kind: 'TLSRoute', plural: 'tlsroutes', versions: ['v1'] },
]

const findCrd = (objects: readonly AnyObject[], plural: string): AnyObject | undefined =>
  objects.find(({ metadata }) => metadata.name === `${plural}.${gatewayGroup}`)

/** A plan is made before anything is fetched, so each CRD starts as a stub that accepts any field. */
export function declareCrds(fetched: Late<readonly AnyObject[]>): readonly Document[] {
  const file = `Gateway API ${gatewayApi.version}`
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  return kinds.map(({ kind, plural, versions: served, scope = 'Namespaced' }) => ({
    file,
    place: file,
    object: {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${plural}.${gatewayGroup}` },
      spec: {
        group: gatewayGroup,
        scope,
        names: { kind, plural },
        versions: served.map(name => ({ name, served: true, schema })),
      },
    },
    render: () => findCrd(fetched.value ?? [], plural) ?? fetched,
  }))
}

export const crdsFileIn = (folder: string): string => join(folder, 'crds.json')

/**
 * Writes the CRDs of a release into a folder, or throws `package-altered`. Its admission policy is left out, because it
 * would forbid users to install other versions.
 */
export async function saveCrds(yaml: string, origin: string, folder: string): Promise<void> {
  const objects = parseManifests(yaml, origin).objects.map(({ object }) => object)
  const json = JSON.stringify(kinds.map(({ plural }) => findCrd(objects, plural)))
  if (sha256Of(json) !== gatewayApi.sha256)
    throw new AndamioError({
      code: 'package-altered',
      message: `The download does not have the CRDs of Gateway API ${gatewayApi.version}`,
      place: origin,
      cause: `Their checksum is ${sha256Of(json)}, not ${gatewayApi.sha256}.`,
      next: 'A proxy or a login page may have replaced it. Try another network.',
    })
  writeFileAtomically(crdsFileIn(folder), json, 0o644)
}

/** For a lab without the mirror. Returns the path of the cached CRD file. */
export const downloadCrds = (url = releaseUrl): Promise<string> =>
  cacheFile(`manifests/gateway-api-${gatewayApi.sha256.slice(0, 16)}.json`, async scratch => {
    await saveCrds(await readFile(await downloadManifest(scratch, url), 'utf8'), url, scratch)
    return crdsFileIn(scratch)
  })

export const readCrds = async (file: string): Promise<readonly AnyObject[]> => readRequiredJson(file)
