/** Why a node cannot pull an image, in the words of containerd and the kubelet. */
import type { Cause } from './evidence.ts'

export interface Row extends Omit<Cause, 'message'> {
  readonly pattern: RegExp
  /** Matches the warning of each failed attempt, if the state outlasts its cause. */
  readonly attempt?: RegExp
}

export const correctImage = "Correct the image's name, build it under the app's `images:`, or add an image pull Secret."
const avoidLimit = 'Set a login or a mirror in upstream.registries (docs/guides/network.md), or try again later.'
const reachRegistry = 'Check that the nodes reach the registry. For a proxy or a mirror, see docs/guides/network.md.'

/** The registry may be a workload that is starting. */
const unreachable = { attempt: /^Failed to pull image/, isCurable: true, next: reachRegistry } as const

/** Patterns for the error of a pull. The first that matches wins. */
export const pullErrors: readonly Row[] = [
  {
    pattern: /toomanyrequests|429 Too Many Requests/i,
    seconds: 15,
    next: `The registry's rate limit is reached. ${avoidLimit}`,
  },
  {
    pattern: /no match for platform/,
    seconds: 0,
    next: "The image is for another CPU. Use one for the nodes' CPU, or build it under the app's `images:`.",
  },
  // The third attempt comes after 30 s. An attempt that gets no answer takes as long, and so the second one counts.
  { pattern: /dial tcp.*i\/o timeout/, seconds: 45, ...unreachable },
  {
    pattern: /dial tcp: lookup /,
    seconds: 20,
    ...unreachable,
    next: "The node cannot look up that name. Check the registry's name in the image, and the network connection.",
  },
  { pattern: /dial tcp/, seconds: 20, ...unreachable },
  {
    pattern: /x509: |HTTP response to HTTPS client/,
    seconds: 15,
    next: 'The node does not trust that server. Set the `caFile` of the proxy or the registry (docs/guides/network.md).',
  },
  // Most registries answer alike for a private repository and for one that does not exist.
  {
    pattern: /access denied|401 Unauthorized|403 Forbidden/,
    seconds: 15,
    next: 'The image needs a login, or does not exist. Correct its name, add an image pull Secret, or set a login in upstream.registries.',
  },
  // The registry has resolved the name. If no host then serves the content, containerd reports only the first one's 404.
  {
    pattern: /content at \S+\/v2\/(loaded|public)\/\S+\/manifests\/\S+ not found/,
    seconds: 15,
    next: `The registry has the image but does not send it, as when its rate limit is reached. ${avoidLimit}`,
  },
  { pattern: /content at \S+\/v2\/(loaded|public)\/\S+\/blobs\/\S+ not found/, seconds: 20, ...unreachable },
  {
    pattern: /unexpected commit (digest|size)|failed size validation/,
    seconds: 15,
    next: "A layer arrived damaged. If the lab's cache has it, `up` fetches it again.",
  },
  // An image that andamio builds. Restored pods pull it before it is pushed; the kubelet backs off for up to 300 s.
  {
    pattern: /:[0-9a-f]{16}\b.*(not found|manifest unknown)/,
    seconds: 360,
    next: 'If the image was just pushed, the kubelet pulls it within 5 minutes. Otherwise correct its tag.',
  },
  {
    pattern: /not found|manifest unknown/,
    seconds: 15,
    next: "The registry has no such image. Correct its name or tag, or build it under the app's `images:`.",
  },
  { pattern: /^/, next: reachRegistry },
]
