import { AndamioError } from '../../engine/errors.ts'
import { type Eventual, known, Late } from '../../engine/resource/late.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { type Absent, absent, type Present, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'

/** Names of the images on the host. */
type Pulled = readonly string[]

const metadata = '/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db'

/**
 * Images that a node is about to run, pulled in advance so that the wait is visible and runs in parallel with other
 * work. Pulled as the kubelet does: through containerd and the mirrors in its certs.d. containerd's clients start
 * slowly, so the probe searches containerd's metadata file for the names. A deleted name may remain there; then the
 * kubelet pulls the image itself.
 */
export function imagesPulled(what: string, images: readonly Eventual<string>[]): Resource<Pulled> {
  const names = (): readonly string[] => images.flatMap(image => known(image) ?? [])
  const unresolved = (): readonly string[] =>
    images.flatMap(image => (image instanceof Late && image.value === undefined ? [image.what] : []))
  const probe: HostProbe<Pulled> = {
    of: 'host',
    merge: 'images-pulled',
    get keys() {
      return names()
    },
    script: keys => sh`[ -e ${metadata} ] || exit 0
grep -aoF ${keys.flatMap(name => ['-e', name])} -- ${metadata}; [ $? -le 1 ]`,
    parse: output => {
      if (unresolved().length > 0) return unknown(`until the version of ${unresolved().join(', ')} is known`)
      const listed = new Set(output.split('\n'))
      const found = names().filter(name => listed.has(name))
      return found.length === 0 ? absent : present(found)
    },
  }
  const missing = (current: Present<Pulled> | Absent): readonly string[] =>
    names().filter(name => current.is === 'absent' || !current.state.includes(name))
  return {
    kind: 'images-pulled',
    id: what,
    probe,
    diff: current => [
      ...missing(current).map(name => ({ attribute: name, before: null, after: 'pulled' })),
      ...unresolved().map(name => ({ attribute: name, before: null, after: { late: `version of ${name}` } })),
    ],
    async apply(on, current) {
      const toPull = missing(current)
      for (const [index, name] of toPull.entries()) {
        on.waiting(`image ${name}`, pullLimitSeconds, `${index + 1} of ${toPull.length}`)
        await on.run(pullScript(name), { what: `pull ${name}`, timeoutSeconds: pullLimitSeconds }).catch(explainPull)
      }
      // containerd is configured to flush the kubelet's pulls in the same way.
      await on.run('sync -f /var/lib/containerd', { what: 'flush the images to disk', timeoutSeconds: 300 })
    },
  }
}

/** Longer than all attempts of `pullScript`. */
const pullLimitSeconds = 3300

/** containerd's messages for registry errors that a retry would not fix. */
const permanentError = ': not found|40[13] (Unauthorized|Forbidden)|429 Too Many|pull access denied'

/** Tries five times, since the kubelet would retry too. containerd keeps downloaded layers, even partial ones. */
export const pullScript = (image: string): string => sh`for pause in 1 2 4 8 last; do
  error=$(timeout 600 ctr --namespace k8s.io images pull --hosts-dir /etc/containerd/certs.d ${image} 2>&1 >/dev/null) && break
  if [ $pause = last ] || echo "$error" | tail -n 1 | grep -qE ${permanentError}; then echo "$error" >&2; exit 1; fi
  sleep $pause
done`

function explainPull(error: unknown): never {
  if (!(error instanceof AndamioError) || error.failure.code !== 'command-failed') throw error
  const next = new RegExp(permanentError).test(error.failure.stderr?.at(-1) ?? '')
    ? 'The registry lacks the image, or refuses this host. ' +
      'Set a mirror or a login in upstream.registries (docs/guides/network.md).'
    : "Check the host's connection and free disk space, then run again. Behind a proxy, set upstream.proxy (docs/guides/network.md)."
  throw new AndamioError({ ...error.failure, next }, error.exit, { cause: error })
}
