/** An app fails if its servers announce an address that does not lead from this machine to them, or if their broker may have lost it. */
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loopback } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { AppImage } from '../../../kube/images/context.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { hasForgottenServers } from '../../../kube/manifest/forgotten-servers.ts'
import { type AppProblem, locate } from '../../../kube/manifest/judge/problem.ts'
import { mustServe } from '../../../kube/manifest/judge/service-rules.ts'
import { declaredBy, type Snapshot, servicesOf } from '../../../kube/manifest/judge/snapshot.ts'
import { findKey } from '../../../kube/manifest/replacements.ts'
import { mappingAt, selects } from '../../../kube/manifest/selectors.ts'
import { findBrokers } from '../../../kube/manifest/servers-ended.ts'
import { buildFor } from '../../../kube/systems/images.ts'
import { buildsOf } from '../../../kube/systems/system.ts'
import { describeNetwork, formatReplacement, listAddressUses } from '../check/old-addresses.ts'
import type { Response } from './addresses.ts'

/** What the inventory and the hosts say of the addresses that an app's servers may announce. */
export interface Announcing {
  /** By their names in the manifests. A Dockerfile's `CMD` or `ENV` may hold the address. */
  readonly builds: Readonly<Record<string, AppImage>>
  readonly network: ReturnType<typeof describeNetwork>
  /** Addresses that the inventory replaces or keeps, their replacements, and those of the hosts. */
  readonly knownTexts: readonly string[]
  /** A key of `replace` whose value is `public`. */
  readonly publicKey: string | undefined
  readonly hostsWithAddress: readonly string[]
}

export function readAnnouncing(run: Run, name: string): Announcing {
  const replace = Object.entries(mappingAt(run.lab.apps?.[name], 'replace'))
  const hosts = run.lab.hosts.map(host => host.name)
  return {
    builds: buildsOf(run.view(sharedTarget), name),
    network: describeNetwork(run.lab),
    knownTexts: [
      ...replace.flatMap(([key, value]) => [key, String(value).replace(/^text\//, '')]),
      ...hosts.flatMap(host => run.ports.addressOf(host) ?? []),
    ],
    publicKey: replace.find(([, value]) => value === 'public')?.[0],
    hostsWithAddress: hosts.filter(host => run.ports.hasOwnAddress(host)),
  }
}

export const findAnnouncementProblems = (
  snapshot: Snapshot,
  responses: readonly Response[],
  announcing: Announcing,
): readonly AppProblem[] => [
  ...findOldAddresses(snapshot, responses, announcing),
  ...findFirewall(snapshot, responses, announcing),
  ...findForgetfulBroker(snapshot),
]

export const restartedBroker = 'has restarted since its servers registered, so it may know none of them'

/** No client may be sent to find out, and some servers do register again. */
function findForgetfulBroker({ app, lab, catalog, workloads, now }: Snapshot): readonly AppProblem[] {
  const { called, callers } = findBrokers(catalog, app)
  const podsOf = (some: readonly Declared[]) =>
    workloads.flatMap(({ declared, pods }) => (some.includes(declared) ? pods : []))
  if (!called[0] || !hasForgottenServers(podsOf(called), podsOf(callers), now)) return []
  const finding = {
    message: restartedBroker,
    next: `Restart the app: ${commandFor(lab, 'restart', app)}\nIf they need not register again, write \`broker: false\` under apps.${app}.`,
    isUnknown: true,
  } as const
  return [locate(finding, called[0])]
}

/** Only an address that is followed by a NodePort of its own workload counts as announced. */
function findOldAddresses(
  snapshot: Snapshot,
  responses: readonly Response[],
  { builds, network, knownTexts }: Announcing,
): readonly AppProblem[] {
  const buildOf = (_: unknown, image: string) => buildFor(image, builds)
  const { app } = snapshot
  const isForwarded = (workload: Declared): boolean =>
    servicesOf(snapshot).some(
      ({ declared, service }) =>
        selects(declared.object, workload.object) &&
        responses.some(response => response.isForwarded && response.backend?.service === service),
    )
  return listAddressUses(declaredBy(snapshot), buildOf, network).flatMap(use => {
    const { text, port, what, target, isGuess, parsed } = use
    const isKnown = knownTexts.includes(text) || findKey(knownTexts, text, port) !== undefined
    const isDead = what === 'address' || (what === 'node' && isForwarded(parsed))
    if (target !== 'public' || isGuess || isKnown || !isDead || !mustServe(parsed, snapshot)) return []
    const finding = {
      message: 'announces an address that does not lead to it',
      cause:
        what === 'node'
          ? `${text} has its node's address, which this machine does not reach`
          : `${text} is no address of this lab`,
      next: `Add under apps.${app}: \`replace: { ${formatReplacement(use)} }\`. If its clients do reach that address, write keep in place of public.`,
    }
    return { ...locate(finding, parsed), ...(use.place && { place: use.place }) }
  })
}

/** `public` is chosen without a connection, so it does not know of a firewall. */
function findFirewall(
  snapshot: Snapshot,
  responses: readonly Response[],
  { publicKey, hostsWithAddress }: Announcing,
): readonly AppProblem[] {
  const blocked = responses.find(
    ({ via, isForwarded }) => isForwarded && via.port > 443 && hostsWithAddress.includes(via.target),
  )
  const { declared } = servicesOf(snapshot).find(({ service }) => service === blocked?.backend?.service) ?? {}
  if (publicKey === undefined || !declared) return []
  const finding = {
    message: 'is not reached at the address that its servers announce',
    cause: "that is a node's address, but a firewall lets this machine reach the NodePorts only through forward",
    next: `Open the firewall, or replace ${publicKey} by text/${loopback} instead of public.`,
  }
  return [locate(finding, declared)]
}
