/** What an ordinary user's builds keep, with real buildah and a real registry. Needs root. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect } from 'vitest'
import { sha256 } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { write } from '../../engine/testing/files.ts'
import type { Image } from '../../kube/registry/oci-layout.ts'
import { type Built, buildAs, type LoopbackRegistry, startRegistry } from '../support/builder/loopback-registry.ts'
import { needImageBuilder } from '../support/image-builder.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([], 'cache')
const at = (path: string): string => join(user.home, path)
const cache = at('Prácticas de SD/.cache')
const untrusted = 'ANDAMIO_UNTRUSTED_BUILDS=1'

/** In Docker's format, as most of Docker Hub. */
function imageOf(tar: Buffer): Image {
  const blobOf = (content: Buffer) => ({ content, digest: sha256(content), bytes: content.length })
  const jsonOf = (value: object) => blobOf(Buffer.from(JSON.stringify(value)))
  const rootfs = { type: 'layers', diff_ids: [sha256(tar)] }
  const history = [{ created: '2026-01-01T00:00:00Z' }]
  const blobs = [jsonOf({ os: 'linux', architecture: 'amd64', config: {}, rootfs, history }), blobOf(gzipSync(tar))]
  const [config, ...layers] = blobs.map(({ digest, bytes: size }, index) => {
    const type = index === 0 ? 'container.image.v1+json' : 'image.rootfs.diff.tar.gzip'
    return { mediaType: `application/vnd.docker.${type}`, digest, size }
  })
  const mediaType = 'application/vnd.docker.distribution.manifest.v2+json'
  return { blobs, manifest: { mediaType, ...jsonOf({ schemaVersion: 2, mediaType, config, layers }) } }
}

let registry: LoopbackRegistry

beforeAll(async () => {
  await needImageBuilder()
  registry = await startRegistry(at('registry'))
  await user.sh(sh`mkdir ${at('base')}; cd ${at('base')}
for name in sh cat install stat; do cp -L --parents /bin/$name $(ldd /bin/$name | grep -o '/[^ ]*') .; done
tar -cf ../base.tar --owner=0 --group=0 *`)
  write(
    at('app/Dockerfile'),
    `FROM ${await registry.publish('base', imageOf(readFileSync(at('base.tar'))))}
RUN cat /proc/sys/kernel/random/uuid >/id && install -d -m 1777 /a && install -d -m 2500 -o 70 /a/b && install -m 4750 -o 71 /id /a/b/c
COPY source /
RUN { cat /source; stat -c ' %a:%u' /bin /a /a/b /a/b/c; } >/report
`,
  )
})

afterAll(() => registry.stop())

let edits = 0

async function buildEdit(...variables: readonly string[]): Promise<Built> {
  write(at('app/source'), String(++edits))
  const built = await buildAs([...user.within, `XDG_CACHE_HOME=${cache}`, ...variables], at('app'), registry)
  expect(built.lastLayer).toContain(`${edits} 755:0\n 1777:0\n 2500:70\n 4750:71\n`)
  return built
}

let first: Built
let submitted: Built

step("the base image comes through the inventory's mirror, but a submission does not get the user's", async () => {
  first = await buildEdit()
  expect(first.warnings).toEqual([])
  submitted = await buildEdit(untrusted)
  expect(await user.sh(sh`ls -d ${cache}/andamio/layers/base-*/ | wc -l`)).toBe('2')
  registry.stop()
})

step('without the registry, an edit repeats only the instructions after it', async () => {
  const { layers, warnings } = await buildEdit()
  expect([layers.slice(0, 2), warnings]).toEqual([first.layers.slice(0, 2), []])
})

step('submissions share the base image, and no layer', async () => {
  const idOf = ({ lastLayer }: Built) => /[\da-f-]{36}/.exec(lastLayer)?.[0] ?? expect.unreachable()
  expect(idOf(await buildEdit(untrusted))).not.toBe(idOf(submitted))
})

step('a base image with other bytes of the same size and time fails once, and is then pulled again', async () => {
  await user.sh(sh`cd "$(ls -td ${cache}/andamio/layers/base-*/ | head -1)data/image"; layer=$(ls -S | head -1)
touch -r "$layer" ~/time; echo damage | dd of="$layer" seek=9 conv=notrunc; touch -r ~/time "$layer"`)
  await expect(buildEdit(untrusted)).rejects.toThrow('buildah pull failed')
  await expect(buildEdit(untrusted)).rejects.toThrow('could not be pulled')
})

step('a damaged layer is built again', async () => {
  await user.sh(sh`find ${cache} -path '*/diff/id' -exec truncate -s 0 {} +`)
  const { layers, warnings } = await buildEdit()
  expect(warnings).toEqual([expect.stringContaining('damaged')])
  expect(layers[1]).not.toBe(first.layers[1])
})

step('a base image that cannot be updated after a week stays in use', async () => {
  await user.sh(sh`for entry in ${cache}/andamio/layers/base-*/; do
  touch -d '8 days ago' "$entry/data/pulled"; bash kube/images/cache-entry.sh close "$entry"
done`)
  expect((await buildEdit()).warnings.at(-1)).toContain('could not be updated')
})

step('rm -r deletes the cache without a question, also after a build has failed', async () => {
  write(at('app/Dockerfile'), `${readFileSync(at('app/Dockerfile'))}RUN exit 3\n`)
  await expect(buildEdit()).rejects.toThrow('RUN exit 3 failed')
  expect(await user.sh(sh`script -qec ${sh`rm -r ${cache}`} /dev/null </dev/null; ! test -e ${cache}`)).toBe('')
})
