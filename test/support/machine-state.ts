import { readdir, readlink, stat } from 'node:fs/promises'
import { runLocalScript } from '../../providers/local/command.ts'
import { labNames } from '../../providers/local/names.ts'

/**
 * Returns the settings of this machine that a lab may change, for a comparison. Excludes everything with a lab's name,
 * because other labs may come and go; `leftOfLab` finds that.
 */
export async function machineState(): Promise<Readonly<Record<string, string>>> {
  const read = (script: string) => runLocalScript('reading the state of this machine', script)
  return {
    links: await read("ip -o link | cut -d: -f2 | cut -d@ -f1 | grep -v '^ am-' | sort"),
    routes: await read("ip route show table all | grep -v 'dev am-' | sort"),
    rules: (await read('nft list ruleset')).replace(/^table ip andamio_\w+ \{\n[\s\S]*?^\}\n/gm, ''),
    namespaces: await read("ip netns list | cut -d' ' -f1 | grep -v ^andamio- | sort"),
    // While there is a lab, these are the values that the last one will restore.
    forwarding: (await read('cat /run/andamio/forwarding/.before || cat /proc/sys/net/ipv4/ip_forward')).trim(),
    mappings: (await read('cat /run/andamio/max-map-count/.before || cat /proc/sys/vm/max_map_count')).trim(),
  }
}

/** Lists processes, links, tables and namespaces with a lab's name; there must be none after `down`. */
export async function leftOfLab(lab: string): Promise<string[]> {
  const { namespace, uplink, firewallTable } = labNames(lab)
  const exists = (path: string) =>
    stat(path).then(
      () => true,
      () => false,
    )
  const rules = await runLocalScript('reading the firewall', 'if command -v nft >/dev/null; then nft list tables; fi')
  return [
    ...((await exists(`/run/netns/${namespace}`)) ? [`namespace ${namespace}`] : []),
    ...((await exists(`/sys/class/net/${uplink}`)) ? [`link ${uplink}`] : []),
    ...(rules.includes(` ${firewallTable}\n`) ? [`table ${firewallTable}`] : []),
    ...(await processesOf(lab)),
  ]
}

/** A host's process and its helpers log to a file in the host's folder. */
async function processesOf(lab: string): Promise<string[]> {
  const pids = (await readdir('/proc')).filter(name => /^\d+$/.test(name))
  const found = pids.map(async pid => {
    const log = await readlink(`/proc/${pid}/fd/2`).catch(() => '')
    return log.includes(`/${lab}/hosts/`) ? [`process ${pid}`] : []
  })
  return (await Promise.all(found)).flat()
}
