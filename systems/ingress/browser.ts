import { join } from 'node:path'
import { labKey } from '../../engine/inventory/lab.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { hostNames, hostNamesAbsent } from '../../engine/resources/host-names.ts'
import { operatorFile, operatorFileAbsent } from '../../engine/resources/operator-file.ts'
import { configFolder, configsFolder } from '../../engine/state/folders.ts'
import { listAttachments } from '../../kube/manifest/gateway/routes.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { credentialsFact, ingressAddressesFact } from '../../kube/systems/credentials.ts'
import type { Access } from '../../kube/systems/system.ts'
import { systemsOf } from '../../kube/systems/system.ts'
import { domainOf } from '../../roles/load-balancer/ingress-vars.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'

/** Certificate of the lab's CA, for `curl --cacert`. */
const caFile = (lab: string): string => join(configFolder(lab), 'ca.crt')

/** Writes the lab's CA certificate and its applications' hostnames for browsers on this machine. */
export const browserAccess: Access = {
  grant: view => [
    operatorFile(
      caFile(labKey(view.lab)),
      view.lab.fact(credentialsFact('ingress')).map(({ ca }) => ca),
    ),
    hostNames({
      lab: labKey(view.lab),
      names: namesOf(listPages(view)),
      addresses: view.lab.fact(ingressAddressesFact),
      keep: view.asked.limited,
    }),
  ],
  revoke: lab => [operatorFileAbsent(caFile(lab), [configsFolder()]), hostNamesAbsent(lab)],
}

/** The hosts of all Ingress objects and routes in the lab's domain. Other domains must not be redirected. */
function listPages(view: RoleView) {
  const domain = domainOf(view)
  const objects = manifestObjects(view)
  const pages = objects.flatMap(object =>
    object.kind === 'Ingress'
      ? stringsAt(object, 'spec.rules.host').map(host => ({ scheme: 'https' as const, host }))
      : listAttachments(object, objects),
  )
  return pages.filter(({ host }) => host.endsWith(`.${domain}`) && /^[a-z0-9.-]+$/.test(host))
}

const namesOf = (pages: readonly { readonly host: string }[]): readonly string[] =>
  [...new Set(pages.map(({ host }) => host))].sort()

/** Names the lab's pages. It never advises trusting the lab's CA, which can sign for any site. */
export function describeAccess(view: RoleView): string | undefined {
  const names = namesOf(listPages(view))
  if (names.length > 0) return `${names.map(name => `https://${name}`).join(', ')} in a browser`
  // Apps have real addresses, beside which an example would mislead.
  if (systemsOf(view).some(({ use }) => use.documents)) return undefined
  const example = `shop.${domainOf(view)}`
  return `https://${example} in a browser, once an Ingress has the host ${example}`
}
