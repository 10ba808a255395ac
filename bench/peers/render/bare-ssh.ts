import { raw, sh } from '../../../engine/shell/sh.ts'
import type { BenchHost } from '../bench-host.ts'
import type { Workload } from '../work.ts'
import type { Files } from './files.ts'
import { applyScript, checkScript } from './shell.ts'

/**
 * The lower bound: OpenSSH's own client with one new connection per host, all in parallel, and one script each. No tool
 * that opens new connections and checks the whole workload can be much faster.
 */
export function renderBareSsh(
  work: Workload,
  hosts: readonly BenchHost[],
  spec: { key: string; folder: string },
): Files {
  return {
    'limit/look': checkScript(work),
    'limit/apply': applyScript(work),
    'limit/look.sh': onEach(hosts, 'look', spec),
    'limit/apply.sh': onEach(hosts, 'apply', spec),
  }
}

function onEach(hosts: readonly BenchHost[], script: string, { key, folder }: { key: string; folder: string }): string {
  const options = ['-F', 'none', '-i', key, '-o', 'IdentitiesOnly=yes', '-o', 'BatchMode=yes']
  return sh`jobs=
for host in ${hosts.map(({ user, address }) => `${user}@${address}`)}; do
  ssh ${[...options, '-o', `UserKnownHostsFile=${folder}/home/.ssh/known_hosts`]} "$host" sudo -n sh -s <limit/${raw(script)} >"limit/$host.out" 2>&1 &
  jobs="$jobs $!"
done
failed=0
for job in $jobs; do wait "$job" || failed=1; done
cat limit/*.out
exit $failed
`
}
