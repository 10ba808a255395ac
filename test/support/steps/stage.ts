/** A real sshd, the installed package, and a hook at which a step meets its fault. The host shares the project's folder. */
import { execFileSync, fork } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import { startFaultyProxy } from '../../../engine/connection/testing/faulty-proxy.ts'
import { makeKey } from '../../../engine/connection/testing/keys.ts'
import { bindPort } from '../../../engine/connection/testing/port.ts'
import { startSshd } from '../../../engine/connection/testing/sshd.ts'
import { stopChild } from '../../../engine/process/testing/children.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { sha256 } from '../../../engine/resources/content.ts'
import type { usePrivateRoot } from '../../../engine/resources/testing/private-root.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { writeFiles } from '../../../engine/testing/files.ts'

export interface Fault {
  readonly kind: 'failure' | 'timeout' | 'lost connection'
  /** How many hooks pass before it. */
  readonly skips: number
  /** After a lost connection, the step goes on for so long, which may be into the next run. */
  readonly lingerMilliseconds: number
}

/** Makes the `timeout` that leads the step's process group expire now. */
const expire =
  'read -r _ _ _ _ group _ </proc/$$/stat; grep -qx timeout /proc/$group/comm && kill -ALRM $group; sleep 60'
const onHost = { failure: 'exit 1', timeout: expire, 'lost connection': ':' }
/** A local step has no connection, so it is killed instead. */
const onThisMachine = { failure: 'exit 1', timeout: 'kill -TERM $$', 'lost connection': 'kill -KILL $$' }

/** Wrappers that bring the hook into a fetch, and into the download and the installation of an archive. */
const wrappersOf = (hook: string, log: string): Readonly<Record<string, Readonly<Record<string, string>>>> => ({
  fetchFile: { cat: sh`case $2 in (*/dump*) head -c 1 "$2"; . ${hook}; exec tail -c +2 "$2" ;; esac` },
  archive: {
    curl: sh`for url; do :; done; echo "began tree \${url##*/}" >>${log}; . ${hook}`,
    cp: sh`[ "$1" != --link ] || { . ${hook}; echo "succeeded tree $(cat app)" >>${log}; }`,
  },
})

export async function openStage(subject: string, folder: string, root: ReturnType<ReturnType<typeof usePrivateRoot>>) {
  writeFiles(folder, { log: '', mark: '', 'a.state': 'in\n', 'b.state': 'in\n' })
  const [user, hostKey] = [makeKey(folder, 'user'), makeKey(folder, 'host')]
  const sshd = await startSshd(folder, { host: [hostKey], user }, [], root.mountNamespacePrefix)
  let proxies = [await startFaultyProxy(sshd.port), await startFaultyProxy(sshd.port)]
  let pending: Fault | undefined
  const met: Fault['kind'][] = []

  async function answerHook(): Promise<string> {
    const fault = pending
    pending = fault?.skips ? { ...fault, skips: fault.skips - 1 } : undefined
    if (!fault || pending) return ':'
    met.push(fault.kind)
    if (subject === 'local') return onThisMachine[fault.kind]
    if (fault.kind === 'lost connection') {
      proxies = await Promise.all(
        proxies.map(({ close, port }) => close().then(() => startFaultyProxy(sshd.port, port))),
      )
      await setTimeout(fault.lingerMilliseconds)
    }
    return onHost[fault.kind]
  }
  const server = createServer(async (_, response) => response.end(await answerHook()))
  const url = `http://127.0.0.1:${await bindPort(server, 0)}`

  const [a, b] = proxies.map(({ port }) => ({ address: '127.0.0.1', port, user: 'root', key: user.file }))
  writeFiles(folder, {
    'driver.mjs': readFileSync(new URL('driver.mjs', import.meta.url), 'utf8'),
    hook: sh`[ ! -e ${join(folder, 'armed')} ] || eval "$(/usr/bin/curl -s --noproxy '*' ${url})"`,
    known_hosts: proxies.map(({ port }) => `[127.0.0.1]:${port} ${hostKey.publicLine}\n`).join(''),
    ssh_config: `UserKnownHostsFile "${folder}/known_hosts"\n`,
    'lab.yaml': JSON.stringify({
      lab: 'steps',
      provider: 'static',
      static: { sshConfig: `${folder}/ssh_config` },
      hosts: { a, b },
    }),
  })
  for (const [name, line] of Object.entries(wrappersOf(join(folder, 'hook'), join(folder, 'log'))[subject] ?? {}))
    await root.sh(
      sh`cd /usr/local/bin; printf '%s\n' '#!/bin/sh' ${line} ${`exec /usr/bin/${name} "$@"`} >${name}; chmod 755 ${name}`,
    )

  const driver = fork(join(folder, 'driver.mjs'), ['--inventory', 'lab.yaml', '--json'], {
    cwd: folder,
    execArgv: [],
    env: { ...process.env, XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, '../cache') },
    stdio: ['ignore', 'pipe', 'ignore', 'ipc'],
  })
  const lines = createInterface(driver.stdout as Readable)[Symbol.asyncIterator]()
  const downloads = new Map<number, object>()

  async function deploy(version: number, fault?: Fault): Promise<{ exit: number; failure: Failure | undefined }> {
    pending = fault
    if (fault) writeFiles(folder, { armed: '' })
    else rmSync(join(folder, 'armed'), { force: true })
    if (subject === 'archive' && !downloads.has(version)) downloads.set(version, pack(folder, version))
    driver.send({ subject, version, download: downloads.get(version) })
    let failure: Failure | undefined
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      const event = JSON.parse(line.value)
      failure ??= event.failure
      if (event.type === 'exit') return { exit: event.exit, failure }
    }
    throw new Error('the driver has ended')
  }

  async function close(): Promise<void> {
    server.close().closeAllConnections()
    await Promise.all([stopChild(driver, 'SIGKILL'), sshd.close(), ...proxies.map(proxy => proxy.close())])
  }
  return { deploy, met, close }
}

function pack(folder: string, version: number): object {
  const file = join(folder, 'releases', String(version))
  writeFiles(`${file}.d`, { app: `${version}\n`, [`only${version}`]: '' })
  execFileSync('tar', ['-cf', file, '-C', `${file}.d`, '.'])
  return { url: `file://${file}`, sha256: sha256(readFileSync(file)) }
}
