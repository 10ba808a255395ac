import type { Connection, SshEndpoint } from '../../engine/connection/connection.ts'
import { connectWithReconnect } from '../../engine/connection/reconnect.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { factsScript, readFacts } from '../../engine/resource/facts.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { compose } from '../../engine/resource/host-query.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { HostWriterOverSsh } from '../../engine/resource/writer.ts'
import { type ListResult, runList } from '../../engine/resources/testing/run-list.ts'
import { say } from './log.ts'
import { startNativeHosts } from './native-host.ts'

/** A native host with these packages, for the tests of one file. */
export async function startRealHost(
  name: string,
  packages: string,
): Promise<{ host: RealHost; endpoint: SshEndpoint; folder: string; remove(): Promise<void> }> {
  const {
    hosts: [native],
    folder,
    remove,
  } = await startNativeHosts([name])
  await native.sh(`export DEBIAN_FRONTEND=noninteractive
install() { apt-get -qq install --no-install-recommends ${packages}; }
install || { apt-get -qq update; install; }`)
  const host = await RealHost.reach(name, { is: 'running', address: native.address, endpoint: native.endpoint })
  return { host, endpoint: native.endpoint, folder, remove: () => host.connection.close().finally(remove) }
}

/** A running host for tests of resources, with the same SSH connection and writer as in a run. */
export class RealHost {
  readonly connection: Connection
  readonly writer: HostWriter

  private constructor(connection: Connection, writer: HostWriter) {
    this.connection = connection
    this.writer = writer
  }

  static async reach(name: string, found: Found | undefined): Promise<RealHost> {
    if (found?.is !== 'running') throw new Error(`${name} is ${found?.is}`)
    const connection = await connectWithReconnect(() => connectSsh(name, found.endpoint))
    const batch = compose([{ script: factsScript, timeoutSeconds: 20 }], false)
    const { stdout, stderr } = await connection.exec('sh -s', { stdin: batch.script, timeoutSeconds: 30 })
    const [answer] = batch.parse(stdout, stderr)
    if (!answer) throw new Error(`${name} did not report its facts: ${stderr}`)
    const writer = new HostWriterOverSsh({
      signal: new AbortController().signal,
      connection,
      facts: readFacts(answer),
      emit: event => event.type === 'wait' && say(`${event.host}: waiting for ${event.what}: ${event.detail}`),
      writerOf: () => Promise.reject(new Error('no other target here')),
    })
    return new RealHost(connection, writer)
  }

  /** Runs a script as root and returns its output; fails with its stderr. */
  async sh(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.connection.exec('sh -eus', { stdin: script, timeoutSeconds: 120 })
    if (code !== 0) throw new Error(`status ${code}: ${stderr}`)
    return stdout.toString('utf8').trimEnd()
  }

  /** Lists names, types, modes, owners, times and sizes of all files in the folders that resources write to. */
  written(): Promise<string> {
    const trees = '/etc /home /mnt /opt /srv /usr/local /var/lib /run/andamio'
    // These write at any time.
    const daemons = "-regex '/var/lib/\\(docker\\|containerd\\)'"
    return this.sh(
      `find ${trees} ${daemons} -prune -o -printf '%p %y %m %U:%G %T@ %s %l\\n' 2>/dev/null | sort | sha256sum || :`,
    )
  }

  converge(list: readonly AnyResource[], check = false): Promise<ListResult> {
    return runList(this, list, check)
  }
}
