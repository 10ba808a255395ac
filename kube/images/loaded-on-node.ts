// A node's copies of the loaded images. The pull policies IfNotPresent and Never use them without asking a registry.

import { AndamioError } from '../../engine/errors.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { labRegistry } from '../registry/identity.ts'
import { hasCode, outputOf } from './build-failures.ts'
import { type ImageVersion, type LoadedRecord, locateInRegistry, shortenName, stripTag } from './loaded.ts'

/** Digests by reference. */
type NodeImages = Readonly<Record<string, string>>

const ctr = ['ctr', '--namespace', 'k8s.io', 'images']
const limitSeconds = 1800

/** Unlike the image's own name, this reference cannot fall through to a public registry. */
const sourceOf = ({ name, digest }: ImageVersion): string =>
  `${labRegistry.name}/${locateInRegistry(name).repository}@${digest}`

const listScript = sh`if command -v ctr >/dev/null; then ${ctr} list; fi`

const parseList = (output: string): NodeImages =>
  Object.fromEntries([...output.matchAll(/^(\S+) +\S+ +(sha256:\w+) /gm)].map(([, name, digest]) => [name, digest]))

const metadataFile = '/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db'

/** ctr takes most of a second on a small host. A name that containerd's database does not contain has no image. */
export const listIfMentionedScript = (names: readonly string[], file = metadataFile): string =>
  sh`grep -qsaF ${names.flatMap(name => ['-e', name])} ${file} || [ $? -gt 1 ] || exit 0
${raw(listScript)}`

const probeWith = (script: string): HostProbe<NodeImages> => ({
  of: 'host',
  keys: [],
  timeoutSeconds: 60,
  script: () => script,
  parse: output => (output === '' ? absent : present(parseList(output))),
})

/** The copies that a node must have, and those that it must not. */
type Copies = Readonly<Record<keyof LoadedRecord, readonly ImageVersion[]>>

/** `onReplaced` gets each name that stood for another image on this node. */
export const loadedOnNode = (record: LoadedRecord, onReplaced: (name: string) => void): Resource<NodeImages> =>
  copiesOnNode('loaded-images', listScript, () => record, onReplaced)

/** A node pulls a built name when a pod needs it. So unless it needs a copy, it only has to forget any other image. */
export function builtOnNode(names: readonly (ImageVersion & { readonly needsCopy: boolean })[]): Resource<NodeImages> {
  const images = names.filter(({ needsCopy }) => needsCopy)
  const script = images.length > 0 ? listScript : listIfMentionedScript(names.map(({ name }) => name))
  return copiesOnNode('built-names', script, found => ({
    images,
    obsolete: names.flatMap(({ name, digest }) =>
      found[name] && found[name] !== digest ? { name, digest: found[name] } : [],
    ),
  }))
}

function copiesOnNode(
  kind: string,
  probeScript: string,
  copiesFor: (found: NodeImages) => Copies,
  onReplaced?: (name: string) => void,
): Resource<NodeImages> {
  const stateOf = (current: Answer<NodeImages>): NodeImages => (current.is === 'present' ? current.state : {})
  const listOutdated = (found: NodeImages) =>
    copiesFor(found).images.filter(({ name, digest }) => found[name] !== digest)
  return {
    kind,
    id: 'on the node',
    probe: probeWith(probeScript),
    diff(current) {
      const found = stateOf(current)
      const hasObsolete = listObsoleteReferences(found, copiesFor(found)).length > 0
      return [
        ...listOutdated(found).map(({ name, digest }) => ({
          attribute: shortenName(name),
          before: found[name] ?? null,
          after: digest,
        })),
        ...(hasObsolete ? [{ attribute: 'old images', before: 'present', after: 'absent' }] : []),
      ]
    },
    async apply(on, current) {
      let found = stateOf(current)
      for (const image of listOutdated(found)) {
        if (!found[sourceOf(image)]) await pullLoaded(on, image)
        // After a power failure, the name must not stand for empty files.
        const script = sh`sync -f /var/lib/containerd
${ctr} tag --force ${sourceOf(image)} ${image.name} >/dev/null; ${ctr} list`
        if (found[image.name]) onReplaced?.(image.name)
        found = parseList(
          await on.run(script, { what: `tag ${shortenName(image.name)}`, timeoutSeconds: limitSeconds }),
        )
      }
      const obsolete = listObsoleteReferences(found, copiesFor(stateOf(current)))
      if (obsolete.length > 0) await on.run(sh`${ctr} remove ${obsolete}`, { what: 'remove old images' })
    },
  }
}

/** containerd has an image under its name, its digest and its ID. The ID stays as long as any other reference does. */
export function listObsoleteReferences(found: NodeImages, { images, obsolete }: Copies): readonly string[] {
  const referencesOf = (image: ImageVersion) =>
    [image.name, sourceOf(image), `${stripTag(image.name)}@${image.digest}`].filter(
      name => found[name] === image.digest,
    )
  const needed = images.flatMap(referencesOf)
  const names = obsolete.flatMap(referencesOf).filter(name => !needed.includes(name))
  const ids = obsolete.flatMap(({ digest }) => {
    const left = Object.keys(found).filter(name => found[name] === digest && !names.includes(name))
    return left.every(name => name.startsWith('sha256:')) ? left : []
  })
  return [...new Set([...names, ...ids])]
}

/** ctr has no command for a garbage collection, but the deletion of a lease can wait for one. */
const gcScript = 'export CONTAINERD_NAMESPACE=k8s.io; ctr leases delete --sync "$(ctr leases create)"'

/** Pulls the layers that the node lacks, and leaves the image's name as it is. A registry may still be starting. */
export async function pullLoaded(on: HostWriter, image: ImageVersion): Promise<void> {
  const name = shortenName(image.name)
  const script = sh`for pause in 1 2 4 last; do
  error=$(${ctr} pull --hosts-dir /etc/containerd/certs.d ${sourceOf(image)} 2>&1 >/dev/null) && break
  case $pause:$error in [0-9]:*'connection re'*) sleep $pause ;; *) echo "$error" >&2; exit 1 ;; esac
done`
  on.waiting(`image ${name}`, limitSeconds)
  await on.run(script, { what: `pull ${name}`, timeoutSeconds: limitSeconds }).catch(async (error: unknown) => {
    if (!hasCode(error, 'command-failed')) throw error
    await on.run(gcScript, { what: 'delete partial layers' }).catch(() => undefined)
    const next = /no space left/i.test(outputOf(error).join())
      ? `Give ${on.host} a larger disk, or remove other images`
      : `Check that containerd runs on ${on.host}, and that it reaches the lab's registry`
    const message = `${on.host} could not pull the image ${name}`
    throw new AndamioError({ ...error.failure, message, next: `${next}. Then run the command again.` }, error.exit)
  })
}
