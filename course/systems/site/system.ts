import { usageError } from '../../../engine/errors.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { domainOf } from '../../../roles/load-balancer/ingress-vars.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'
import { chartChecks } from './second-site.ts'

export default defineSystem({
  name: 'site',
  summary: 'A web site: WordPress on several workers, MariaDB, backups.',
  vars: {
    /** Pods with WordPress. 0: not installed. */
    replicas: 0,
  },
  requires: ['volumes', 'ingress'],
  use({ replicas }, view) {
    if (replicas === 0) return undefined
    if (!Number.isInteger(replicas) || replicas < 0) throw invalidReplicasError(replicas)
    return {
      images: ['site/mariadb', 'site/wordpress', 'site/backup'],
      manifests: ['site'],
      data: { replicas },
      credentials: { certificate: [], tokens: ['database', 'administrator'] },
      needs: { workers: 1, storage: true },
      disturbs:
        "This deletes the site's database pod, cuts the power of its worker and restarts the load balancer, while entries are written.",
      shows: 'The demo deletes the database pod of the site while it writes entries.',
      next: (_, commandFor) =>
        `https://app1.${domainOf(view)} for the site; the password of its user \`admin\`:\n\`${commandFor('kubectl')} -n site get secret administrator -o go-template='{{.data.password | base64decode}}'\``,
    }
  },
  request: (run, node) => requestSite(run, node, 'app1', '/wp-includes/images/blank.gif'),
  checks: lab => [...checks(lab), ...chartChecks(lab)],
  disruptiveChecks,
  demo: lab => [...demo(lab), ...chartChecks(lab)],
})

const invalidReplicasError = (replicas: number) =>
  usageError({
    code: 'site-replicas',
    message: `The site cannot have ${replicas} pods`,
    place: 'vars: { site: { replicas } }',
    next: 'Use 1 or more, or 0 for no site.',
  })
