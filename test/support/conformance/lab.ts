import assert from 'node:assert'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import pRetry from 'p-retry'
import { expect } from 'vitest'
import { httpStatus } from '../../../engine/process/daemon.ts'
import { startProgram } from '../../../engine/process/run.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { addressIn, readRecord, switchAddressIndex } from '../../../engine/state/subnet.ts'
import { findHost } from '../../../providers/local/host.ts'
import { labNames } from '../../../providers/local/names.ts'
import { runOn } from '../system-ssh.ts'
import { imageRegistry } from './images.ts'
import type { LabNetwork, Shell } from './isolation.ts'

/** A running lab of local hosts. */
export interface Lab extends LabNetwork {
  readonly hosts: ReadonlyMap<string, Shell>
}

/** Refuses a lab of another provider or source, which could not work in isolation. */
export async function readLab(name: string, stateFolder: string): Promise<Lab> {
  const layout = labLayout(stateFolder)
  const record = readRecord(layout.network)
  const mirror = await readFile(join(stateFolder, 'mirror/registry.json'), 'utf8').catch(() => undefined)
  assert(record !== undefined && mirror !== undefined, `the lab ${name} has provider: local and source: mirror`)
  const shellOf =
    (host: string): Shell =>
    async script =>
      runOn(await findHost(host, layout), script)
  return {
    name,
    subnet: record.subnet,
    mirrorPort: Number(JSON.parse(mirror).http.addr.split(':')[1]),
    hosts: new Map(Object.keys(record.addresses).map(host => [host, shellOf(host)])),
  }
}

/** Command prefix for a program in the lab's namespace that ends with this process. */
export const inNamespaceOf = ({ name }: LabNetwork): readonly [string, ...string[]] => [
  'setpriv',
  ...['--pdeathsig', 'TERM', 'ip', 'netns', 'exec', labNames(name).namespace],
]

const registryPort = 5000
const hostsFolder = `/etc/containerd/certs.d/${imageRegistry}`

/**
 * Serves the test images in the lab's namespace and points every containerd at them, until the returned function is
 * called. Loading them into the nodes would not do: a test pulls with the policy Always.
 */
export async function serveImages(
  lab: Lab,
  { program, store, scratch }: { readonly program: string; readonly store: string; readonly scratch: string },
): Promise<() => Promise<void>> {
  const address = `${addressIn(lab.subnet, switchAddressIndex)}:${registryPort}`
  const configuration = join(scratch, 'registry.json')
  await writeFile(
    configuration,
    JSON.stringify({
      version: '0.1',
      log: { level: 'error', accesslog: { disabled: true } },
      storage: { filesystem: { rootdirectory: store }, maintenance: { readonly: { enabled: true } } },
      http: { addr: address, secret: 'read-only' },
    }),
  )
  const [prefix, ...args] = inNamespaceOf(lab)
  const registry = startProgram(prefix, [...args, program, 'serve', configuration], {})
  for (const stream of [registry.stdout, registry.stderr]) stream.resume()
  const onHosts = (script: string) => Promise.all([...lab.hosts.values()].map(shell => shell(script)))
  const stop = async () => {
    registry.kill()
    await registry.ended
    await onHosts(sh`sudo -n rm -rf ${hostsFolder}`)
  }
  try {
    const answers = async () =>
      expect(await httpStatus(`http://${address}/v2/`), "status of the images' registry").toBe(200)
    await pRetry(answers, { retries: 120, factor: 1, minTimeout: 500 })
    await onHosts(sh`if [ -e /etc/containerd ]; then
  sudo -n mkdir -p ${hostsFolder}
  echo ${`server = "http://${address}"`} | sudo -n tee ${hostsFolder}/hosts.toml
fi`)
  } catch (error) {
    await stop()
    throw error
  }
  return stop
}
