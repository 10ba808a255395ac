import { readFileSync } from 'node:fs'

/**
 * Output of `etcdctl member list` and `endpoint health` 3.6.8, as `readMembers` calls them, on the members cp, cp2 and
 * cp3 at 127.0.0.1 to 127.0.0.3, without TLS. `learner`: a fourth was added and never started. `one-down`: cp was
 * stopped. `no-quorum`: cp2 too.
 */
export const recordedEtcd = (state: 'healthy' | 'learner' | 'one-down' | 'no-quorum'): string =>
  readFileSync(new URL(`../fixtures/etcd-${state}.txt`, import.meta.url), 'utf8')
