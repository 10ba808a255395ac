import { usageError } from '../../../engine/errors.ts'
import { sha256 } from '../../../engine/resources/content.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'
import { readManual } from './manual.ts'

export default defineSystem({
  name: 'search',
  summary: 'An OpenSearch cluster of masters, data nodes and coordinators, and a page that searches this manual.',
  vars: {
    /** Nodes that store and search. 0: not installed. There are always three masters. */
    data: 0,
    /** Nodes that answer programs. */
    coordinators: 1,
  },
  requires: ['volumes', 'policies', 'ingress'],
  use({ data, coordinators }) {
    if (data === 0) return undefined
    for (const [name, number] of Object.entries({ data, coordinators }))
      if (!Number.isInteger(number) || number < 1) throw invalidNodeCountError(name, number)
    const manual = JSON.stringify(readManual())
    return {
      images: ['search/opensearch', 'search/page', 'toolbox'],
      manifests: ['search'],
      data: { data, coordinators, manual: JSON.stringify(manual), manualHash: sha256(manual).slice(-12) },
      needs: { workers: 1 },
      disturbs: 'This deletes the leading master of the search cluster and one of its data nodes.',
      shows: 'The demo deletes a master of the search cluster.',
    }
  },
  request: (run, node) => requestSite(run, node, 'search', '/ready'),
  checks,
  disruptiveChecks,
  demo,
})

const invalidNodeCountError = (name: string, number: number) =>
  usageError({
    code: 'search-nodes',
    message: `The search cluster cannot have ${number} nodes of the kind ${name}`,
    place: `vars: { search: { ${name} } }`,
    next: 'Use a whole number from 1, or `data: 0` for no cluster.',
  })
