import { usageError } from '../../../engine/errors.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'

const maxReplicas = 5
const folder = '/srv/raft'

export default defineSystem({
  name: 'raft',
  summary: 'A key/value store that is replicated by Raft, and its client.',
  vars: {
    /** 1, 3 or 5; 0: not installed. */
    replicas: 0,
  },
  dataFolders: [folder],
  use({ replicas }, { lab }) {
    if (replicas === 0) return undefined
    if (replicas % 2 !== 1 || replicas < 0 || replicas > maxReplicas) throw invalidReplicas(replicas)
    const workers = lab.hostsOf('workers')
    return {
      images: ['raft/srvraft', 'raft/cltraft'],
      manifests: ['raft'],
      data: { folder, nodes: Array.from({ length: replicas }, (_, index) => workers[index % workers.length]) },
      storage: { eachWorker: folder },
      // With five replicas on three workers, a lost worker leaves a majority.
      needs: { workers: Math.min(replicas, 3) },
      disturbs: 'This deletes replicas of the Raft store, most of them at once, and stops the worker of its leader.',
      shows: 'The demo deletes the leader of the Raft store, then most of its replicas.',
      next: (_, commandFor) => `\`${commandFor('kubectl')} exec -it cliente -- cliente\` for the key/value store`,
    }
  },
  checks,
  disruptiveChecks,
  demo,
})

const invalidReplicas = (replicas: number) =>
  usageError({
    code: 'raft-replicas',
    message: `The Raft store cannot have ${replicas} replicas`,
    place: 'vars: { raft: { replicas } }',
    cause: 'More than half of them must agree: an even number survives no more failures than one replica less.',
    next: `Use 1, 3 or ${maxReplicas}, or 0 for no store.`,
  })
