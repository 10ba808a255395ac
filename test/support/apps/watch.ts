// An app that serves its files, and `up --watch` as a user runs it, for test/lab/sync.e2e.ts and bench/edit.ts.
import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { stringify } from 'yaml'
import { labLayout } from '../../../engine/state/layout.ts'
import { findHost } from '../../../providers/local/host.ts'
import type { TestLab } from '../lab.ts'
import { project } from '../run-playbook.ts'
import { recordStarted } from '../started.ts'
import { until } from '../until.ts'

/** Like most course programs, it has no handler for SIGTERM. */
export const fileServer = (message: string): string => `import contextlib, os, socket
server = socket.create_server(("", 8080))
print("serving ${message}", flush=True)
while True:
    client, _ = server.accept()
    with client, contextlib.suppress(ConnectionError):
        path = (client.recv(4096).split() + [b"", b""])[1].decode()
        if path == "/exit":
            raise SystemExit
        try:
            body = b"${message}" if path == "/" else open("/app/public" + path, "rb").read()
        except OSError as error:
            body = os.strerror(error.errno).encode()
        client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + body)
`

export const pythonDockerfile = `FROM python:3.13-slim
WORKDIR /app
COPY --chown=nobody . .
CMD ["python", "server.py"]
`

/** A Deployment with one pod on each of these nodes. A node's port leads to its own pod. */
export function manifestsOf(name: string, image: string, nodePort: number, nodes: readonly string[]): string {
  const [labels, hostname] = [{ app: name }, 'kubernetes.io/hostname']
  const spread = { maxSkew: 1, topologyKey: hostname, whenUnsatisfiable: 'DoNotSchedule' }
  const onNodes = { matchExpressions: [{ key: hostname, operator: 'In', values: nodes }] }
  const pod = {
    affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [onNodes] } } },
    topologySpreadConstraints: [
      { ...spread, labelSelector: { matchLabels: labels }, matchLabelKeys: ['pod-template-hash'] },
    ],
    tolerations: [{ key: 'node-role.kubernetes.io/control-plane', operator: 'Exists' }],
    containers: [{ name: 'web', image }],
  }
  const workload = {
    replicas: nodes.length,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: pod },
  }
  const service = {
    type: 'NodePort',
    externalTrafficPolicy: 'Local',
    selector: labels,
    ports: [{ port: 8080, nodePort }],
  }
  return [
    { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec: workload },
    { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec: service },
  ]
    .map(object => stringify(object, { aliasDuplicateObjects: false }))
    .join('---\n')
}

export async function addressOf(lab: TestLab, host: string): Promise<string> {
  const found = await findHost(host, labLayout(lab.stateFolder))
  assert(found.is === 'running', `${host} runs`)
  return found.endpoint.address
}

/** The body of the response; undefined if there is none within half a second. */
export const ask = (address: string, port: number, path: string): Promise<string | undefined> =>
  new Promise(resolve => {
    const options = { host: address, port, path, agent: false, signal: AbortSignal.timeout(500) }
    const giveUp = () => resolve(undefined)
    get(options, response => text(response).then(resolve, giveUp)).on('error', giveUp)
  })

/** A program that runs until it is stopped, with all that it has printed. */
export function startWatcher(command: readonly string[], cwd: string, onOutput?: (text: string) => void) {
  const [program = '', ...args] = command
  const child = spawn(program, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
  const pid = child.pid as number
  child.on('exit', recordStarted(pid, { processGroup: pid }))
  const closed = once(child, 'close')
  let [output, read] = ['', 0]
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk
      onOutput?.(chunk)
    })
  return {
    pid,
    output: (): string => output,
    /** Waits for this text after the one that was last awaited. */
    async prints(pattern: RegExp, limitSeconds = 45): Promise<void> {
      await until(`${program} prints ${pattern}`, limitSeconds, () => {
        const found = pattern.exec(output.slice(read))
        assert(found || child.exitCode === null, `the program has ended with: ${output.slice(-2000)}`)
        if (found) read += found.index + found[0].length
        return found !== null
      })
    },
    /** Signals its process group, as a terminal does. Returns the exit status. */
    async stop(signal: NodeJS.Signals): Promise<number | null> {
      if (child.exitCode === null && child.signalCode === null) process.kill(-pid, signal)
      await closed
      return child.exitCode
    },
  }
}

export type Watcher = ReturnType<typeof startWatcher>

export const watchApp = (
  lab: TestLab,
  app: string,
  onOutput?: (text: string) => void,
  flags: readonly string[] = [],
): Watcher =>
  startWatcher(
    [
      ...lab.within,
      'node',
      join(project, 'playbooks/lib/cli.mjs'),
      'up',
      '--inventory',
      lab.inventory,
      '--app',
      app,
      '--watch',
      ...flags,
    ],
    lab.folder,
    onOutput,
  )
