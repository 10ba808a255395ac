// When a laptop changes networks, the hosts can no longer reach the previous network's name server.
import { defineFact } from '../../engine/play/roles/fact.ts'
import { seedDate } from '../../engine/provider/apt-sources.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'

/** The resolv.conf for hosts that use this machine's name servers; null for hosts that have their own. */
export const resolverFact = defineFact<string | null>("this machine's resolver")

const path = '/etc/resolv.conf'
const seedTime = seedDate.getTime() / 1000
/** containerd's per-pod copies of resolv.conf. Pods with the host's name servers, such as CoreDNS, read these. */
const sandboxesFolder = '/var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes'

/** The outdated content; null if the file is current, or has been edited and so belongs to the user. */
type Outdated = string | null

const inOneLine = (content: string): string => content.trim().replaceAll('\n', '; ')

/** Keeps an unedited resolv.conf equal to `content`, also in running pods. */
export function resolver(content: string): Resource<Outdated> {
  const probe: HostProbe<Outdated> = {
    of: 'host',
    keys: [],
    script: () => sh`if [ "$(stat -c %Y ${path} 2>/dev/null)" = ${seedTime} ]; then cat ${path}; fi`,
    parse: output => present(['', content.trim()].includes(output.trim()) ? null : inOneLine(output)),
  }
  return {
    kind: 'resolver',
    id: path,
    probe,
    health: {
      probe,
      findOutage: current =>
        current.is === 'absent' || current.state === null
          ? undefined
          : {
              part: 'The resolver of the hosts',
              state: `belongs to another network (${current.state}); this machine now has ${inOneLine(content)}`,
              isHarmless: true,
            },
    },
    diff: current =>
      current.is === 'absent' || current.state === null
        ? []
        : [{ attribute: 'content', before: current.state, after: inOneLine(content) }],
    async apply(on) {
      // The host's file comes last, so that an interrupted run repeats every step. USR1 makes CoreDNS reload.
      const script = sh`old=$(grep ^nameserver ${path})
for copy in ${sandboxesFolder}/*/resolv.conf; do
  if [ "$(grep -s ^nameserver "$copy")" = "$old" ]; then printf %s ${content} >"$copy"; fi
done
for pid in $(pidof coredns); do kill -USR1 "$pid" || :; done
printf %s ${content} >${path}.new
chmod 0644 ${path}.new
touch -d @${seedTime} ${path}.new
mv ${path}.new ${path}
if systemctl is-active --quiet service-network; then systemctl restart service-network; fi`
      await on.run(script, { what: 'set the name servers' })
    },
  }
}
