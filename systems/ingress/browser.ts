import { join } from 'node:path'
import { labKey } from '../../engine/inventory/lab.ts'
import { configFolder, configsFolder } from '../../engine/play/folders.ts'
import { loopback, unprivileged } from '../../engine/play/ports.ts'
import type { RoleView } from '../../engine/play/role.ts'
import { hostNames, hostNamesAbsent, hostsFile, namesWithoutHost } from '../../engine/resources/host-names.ts'
import { operatorFile, operatorFileAbsent } from '../../engine/resources/operator-file.ts'
import { credentialsFact, wayInFact } from '../../kube/systems/credentials.ts'
import type { Access } from '../../kube/systems/system.ts'
import { domainOf } from '../../roles/load-balancer/ingress-vars.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'

/** Certificate of the lab's authority, for browsers on this machine. */
const authorityFile = (lab: string): string => join(configFolder(lab), 'ca.crt')

/** Gives browsers on this machine the lab's authority, and the names of its applications. */
export const browserAccess: Access = {
  grant: view => [
    operatorFile(
      authorityFile(labKey(view.lab)),
      view.lab.fact(credentialsFact('ingress')).map(({ ca }) => ca),
    ),
    hostNames({
      lab: labKey(view.lab),
      names: namesOf(view),
      addresses: view.lab.fact(wayInFact),
      keep: view.asked.limited,
    }),
  ],
  revoke: lab => [operatorFileAbsent(authorityFile(lab), [configsFolder()]), hostNamesAbsent(lab)],
}

interface Ingress {
  readonly kind: string
  readonly spec?: { readonly rules?: readonly { readonly host?: string }[] }
}

/** Hosts of all Ingress objects in the lab's manifests, below its domain: others are not the lab's to redirect. */
function namesOf(view: RoleView): readonly string[] {
  const domain = domainOf(view)
  const objects = manifestObjects(view) as readonly Ingress[]
  const hosts = objects.flatMap(({ kind, spec }) =>
    kind === 'Ingress' ? (spec?.rules ?? []).flatMap(({ host }) => host ?? []) : [],
  )
  return [...new Set(hosts)].filter(host => host.endsWith(`.${domain}`) && /^[a-z0-9.-]+$/.test(host)).sort()
}

/** Says how to open the lab's applications, and what this user must add to the hosts file if the run may not. */
export function wayIn(view: RoleView, node?: string): string {
  const names = namesOf(view)
  const [address = 'ADDRESS'] = view.lab.fact(wayInFact).value ?? []
  const forwarded = node === loopback
  const port = forwarded ? `:${unprivileged(443)}` : ''
  // Lines that `up` wrote have the hosts' own addresses.
  const missing = forwarded && address !== loopback ? names : namesWithoutHost(names)
  const pages =
    names.length === 0 ? 'an Ingress object for a name' : names.map(name => `https://${name}${port}`).join(', ')
  return [
    `${pages}, in a browser that trusts ${authorityFile(labKey(view.lab))} (docs/systems/platform.md)`,
    ...(missing.length === 0
      ? []
      : [`add this line to ${hostsFile}: ${forwarded ? loopback : address} ${missing.join(' ')}`]),
  ].join('\n')
}
