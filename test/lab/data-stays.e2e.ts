/**
 * Manifests for minikube, without a node selector or a strategy, and a Compose project keep every acknowledged write
 * through rollouts, a drain, `stop` and a logout.
 */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect } from 'vitest'
import { findParent } from '../../engine/process/identity.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { write, writeFiles } from '../../engine/testing/files.ts'
import { claim, claimSpec, configMap, deployment, objectOf, textOf } from '../../kube/manifest/testing/objects.ts'
import { findComposeFiles, readCompose } from '../../lab/apps/draft/compose/config.ts'
import { convertCompose } from '../../lab/apps/draft/compose/convert.ts'
import { describeExit, recordedProcess } from '../../providers/local/host-process.ts'
import { addressOf } from '../support/apps/watch.ts'
import { DatabaseUser } from '../support/day/database.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { until } from '../support/until.ts'

/** The pods can run on both hosts. */
const hosts = {
  worker1: { groups: ['workers'], memory: '2G', cpus: 1 },
  cp: { groups: ['control-plane', 'workers', 'storage', 'registry'], memory: '4G', cpus: 1 },
}
const lab = useNewLab({ name: 'data-stays', inventory: { hosts } })
const [shop, hub] = [join(lab.folder, 'shop'), join(lab.folder, 'hub')]
const apps = {
  shop: { folder: 'shop' },
  hub: { folder: 'hub', manifests: ['hub/k8s'], images: { hub: { context: 'hub/server' } } },
}
const ports = { db: 30432, notes: 30433 }

/** Appends to a file for a POST, without fsync, and answers with the file. */
const server = {
  Dockerfile: 'FROM python:3.13-slim\nCOPY server.py /\nCMD ["python", "/server.py"]\n',
  'server.py': `import http.server, signal, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = open(self.path, "rb").read()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)
    def do_POST(self):
        with open(self.path, "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(("", 8080), Handler).serve_forever()
`,
}

function workload(name: keyof typeof ports, image: string, port: number, source: object) {
  const container = {
    image,
    ports: [{ containerPort: port }],
    envFrom: [{ configMapRef: { name: 'settings' } }],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
    readinessProbe: { tcpSocket: { port }, periodSeconds: 1 },
  }
  const spec = { type: 'NodePort', selector: { app: name }, ports: [{ port, nodePort: ports[name] }] }
  return [
    deployment(name, { pod: { volumes: [{ name: 'data', ...source }] }, container }),
    objectOf('v1', 'Service', name, { spec }),
  ]
}

/** A new `round` replaces all pods. The two share a folder, and so one drain reaches both. */
function writeShop(round: number): void {
  const volume = { ...claimSpec, resources: undefined, capacity: { storage: '1Gi' }, storageClassName: 'manual' }
  const objects = [
    configMap('settings', { ROUND: `${round}` }),
    objectOf('v1', 'PersistentVolume', 'db', { spec: { ...volume, hostPath: { path: '/srv/shop/db' } } }),
    claim('db', { storageClassName: 'manual' }),
    ...workload('db', 'database', 5432, { persistentVolumeClaim: { claimName: 'db' } }),
    ...workload('notes', 'server', 8080, { hostPath: { path: '/srv/shop' } }),
  ]
  write(join(shop, 'shop.yaml'), textOf(objects))
}

const compose = `services:
  hub:
    build: ./server
    ports: ["8080:8080"]
    volumes: [./config:/config, /srv/state]
`

async function request(port: number | string, path: string, body?: string): Promise<string> {
  const options = { method: body ? 'POST' : 'GET', body: body ?? null, signal: AbortSignal.timeout(5000) }
  const response = await fetch(`http://${await addressOf(lab, 'cp')}:${port}${path}`, options)
  expect(response.ok).toBe(true)
  return response.text()
}

/** Appends numbers until it is stopped. */
class NotesUser {
  readonly acknowledged: number[] = []
  #isStopped = false
  readonly #writing = this.#write()

  async readIds(): Promise<ReadonlySet<number>> {
    return new Set((await request(ports.notes, '/data/notes')).split('\n').map(Number))
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#writing
  }

  async #write(): Promise<void> {
    for (let id = Date.now(); !this.#isStopped; id++) {
      const noteAcknowledged = () => this.acknowledged.push(id)
      await request(ports.notes, '/data/notes', `${id}\n`).then(noteAcknowledged, () => undefined)
      await sleep(100)
    }
  }
}

let users: readonly (DatabaseUser | NotesUser)[] = []

/** Waits until each user has had another write acknowledged. */
async function awaitWrites(): Promise<void> {
  const counts = users.map(({ acknowledged }) => acknowledged.length)
  await until('a write of each user', 90, () => users.every((user, i) => user.acknowledged.length > (counts[i] ?? 0)))
}

async function expectAllWrites(): Promise<void> {
  await awaitWrites()
  for (const user of users) {
    const acknowledged = [...user.acknowledged]
    const stored = await user.readIds()
    expect(acknowledged.filter(id => !stored.has(id))).toEqual([])
  }
  say(`acknowledged writes, all stored: ${users.map(({ acknowledged }) => acknowledged.length).join(' and ')}`)
}

/** A server that starts while another one runs, or after a power cut, logs that it "was interrupted". */
const expectCleanStart = async () =>
  expect(await lab.kubectl('logs deployment/db')).toContain('database system was shut down at')

const listNodes = async () =>
  (await lab.kubectl("get pods -l 'app in (db, notes)' -o jsonpath='{.items[*].spec.nodeName}'")).trim()

beforeAll(async () => {
  for (const folder of [shop, hub]) rmSync(folder, { recursive: true, force: true })
  cpSync(new URL('../support/day/database', import.meta.url), join(shop, 'database'), { recursive: true })
  for (const folder of [shop, hub]) writeFiles(join(folder, 'server'), server)
  writeShop(0)
  writeFiles(hub, { 'compose.yaml': compose, 'config/settings.yaml': 'first', 'config/users.json': '' })
  const { files } = convertCompose(await readCompose(findComposeFiles(hub)), hub)
  writeFiles(join(hub, 'k8s'), Object.fromEntries(files))
  await lab.extend({ apps })
  await lab.succeed('up', '--yes')
  users = [new DatabaseUser(await addressOf(lab, 'cp'), { nodePort: ports.db }), new NotesUser()]
  await awaitWrites()
}, firstUp)

afterAll(() => Promise.all(users.map(user => user.stop())))

step('ten rollouts keep the pods on their node, and never run two database servers', async () => {
  for (let round = 1; round <= 10; round++) {
    writeShop(round)
    const rollout = await lab.succeed('up', '--app', 'shop')
    expect(changedIds(rollout).join()).toMatch(/Deployment default\/db/)
    await expectCleanStart()
    await awaitWrites()
  }
  await expectAllWrites()
  await expect.poll(listNodes, { timeout: 30_000 }).toBe('worker1 worker1')
  expect(changedIds(await lab.succeed('up'))).toEqual([])
})

step('during a drain the pods wait for their node, and status says so', async () => {
  await lab.kubectl("drain worker1 --pod-selector 'app in (db, notes)'")
  expect(await listNodes()).toBe('')
  const { exit, events } = await lab.run('status')
  expect([exit, JSON.stringify(events)]).toEqual([
    70,
    expect.stringContaining('waits for worker1, which has the files'),
  ])
  await lab.kubectl('uncordon worker1')
  await expectAllWrites()
})

step('the removal of their node asks, and names the files', async () => {
  await lab.rewrite({ hosts: { cp: hosts.cp }, apps })
  const { exit, events } = await lab.run('up').finally(() => lab.extend({ apps }))
  expect([exit, JSON.stringify(events)]).toEqual([64, expect.stringMatching(/cannot-ask.*\/srv\/shop/)])
})

step('what a container writes to its Compose mounts stays, edits arrive, and a conflict asks', async () => {
  const port = (await lab.kubectl("get service hub -o jsonpath='{.spec.ports[0].nodePort}'")).trim()
  const paths = ['/config/settings.yaml', '/config/users.json', '/srv/state/log']
  const read = () => Promise.all(paths.map(path => request(port, path)))
  const readPod = () => lab.kubectl('get pods -l app=hub -o name')
  for (const path of paths.slice(1)) await request(port, path, 'ana')
  const [[, users, log], pod] = [await read(), await readPod()]

  write(join(hub, 'config/settings.yaml'), 'second')
  await lab.succeed('up', '--app', 'hub')
  expect(await readPod()).not.toBe(pod)
  expect(await read()).toEqual(['second', users, log])

  write(join(hub, 'config/users.json'), 'edited')
  const { exit, events } = await lab.run('up', '--app', 'hub')
  expect([exit, JSON.stringify(events)]).toEqual([64, expect.stringMatching(/cannot-ask.*users\.json/)])
  expect(await read()).toEqual(['second', users, log])
  await lab.succeed('up', '--app', 'hub', '--yes')
  expect(await read()).toEqual(['second', 'edited', log])
})

step('stop loses no write', async () => {
  await lab.succeed('stop')
  await lab.succeed('up')
  await expectAllWrites()
  await expectCleanStart()
})

step('neither does the signal with which systemd stops the hosts at a logout', async () => {
  const layouts = Object.keys(hosts).map(host => labLayout(lab.stateFolder).host(host))
  for (const layout of layouts) {
    const { pid = Number.NaN } = (await recordedProcess(layout)) ?? {}
    // As in a scope, the hypervisor's processes get it too.
    for (const target of [-pid, (await findParent(pid)) ?? Number.NaN]) process.kill(target, 'SIGURG')
  }
  const began = performance.now()
  const readExits = () => Promise.all(layouts.map(describeExit))
  await until('the hosts end', 120, async () => (await readExits()).every(Boolean))
  say(`the hosts ended in ${Math.round((performance.now() - began) / 1000)} s`)
  expect(await readExits()).toEqual(layouts.map(() => expect.stringContaining('with status 0')))
  await lab.succeed('up')
  await expectAllWrites()
  await expectCleanStart()
})

/** Needs longer to end than systemd gives a container by default. */
const slowProgram = `import signal, sys, time
def end(*_):
    time.sleep(40)
    with open("/data/state", "w") as file:
        file.write("flushed")
    sys.exit()
signal.signal(signal.SIGTERM, end)
print("ready", flush=True)
signal.pause()`

step('stop gives a pod a grace period of more than 30 s', async () => {
  const image = await lab.kubectl("get deployment notes -o jsonpath='{.spec.template.spec.containers[0].image}'")
  const volumeMounts = [{ name: 'data', mountPath: '/data' }]
  const spec = {
    nodeName: 'worker1',
    terminationGracePeriodSeconds: 120,
    containers: [{ name: 'slow', image: image.trim(), command: ['python', '-c', slowProgram], volumeMounts }],
    volumes: [{ name: 'data', hostPath: { path: '/srv/slow' } }],
  }
  await lab.on('worker1', 'mkdir -p /srv/slow; echo killed >/srv/slow/state')
  await lab.kubectl(`apply -f - <<'END'\n${JSON.stringify(objectOf('v1', 'Pod', 'slow', { spec }))}\nEND`)
  await lab.kubectl('wait --for condition=Ready pod/slow --timeout 60s')
  await expect.poll(() => lab.kubectl('logs slow'), { timeout: 30_000 }).toContain('ready')
  await lab.succeed('stop')
  await lab.succeed('up')
  const state = await lab.on('worker1', 'cat /srv/slow/state')
  await lab.kubectl('delete pod slow --now')
  expect(state.trim()).toBe('flushed')
})
