/** `grade --submissions` on labs of one host: six submissions from one command, a killed run, and the time limit. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'csv-parse/sync'
import { zipSync } from 'fflate'
import { afterAll, expect } from 'vitest'
import { openLabInventory } from '../../course/commands/grade/class/inventory.ts'
import type { Result } from '../../course/commands/grade/result.ts'
import { findLockHolder } from '../../engine/play/locks/lab-lock.ts'
import { type RunOptions, runProgram } from '../../engine/process/run.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { runTool } from '../../kube/images/tool.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { leftovers } from '../support/local-lab.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { recordStarted } from '../support/started.ts'
import { minutes, step } from '../support/step.ts'

/** Only its inventory and its folders are used. */
const teacher = useNewLab({ name: 'teacher', from: 'single', inventory: { vars: { manifests: { readySeconds: 75 } } } })
const at = (...path: string[]) => join(teacher.folder, ...path)
mkdirSync(at('marks'), { recursive: true })
const { lab, file } = await openLabInventory(teacher.inventory, at('marks'))
const stateFolder = at('state/andamio', lab)
recordStarted(lab, { name: lab, stateFolder, down: { inventory: file, env: teacher.env } })
afterAll(() => existsSync(file) && andamio(['down', '--yes', '--inventory', file]))

const rubric = `name: shop
checks:
- { id: replicas, points: 3, get: deployment/web, expect: { spec.replicas: 2 } }
- { id: ready, points: 3, get: deployment/web, rollout: complete }
- { id: page, points: 2, http: service/web, expect: { body: Welcome } }
- { id: no-objects, points: 1, get: clusterroles, selector: litter, count: 0 }
- { id: no-files, points: 1, on: all, run: test ! -e /mnt/nfs-share/litter }
`

const server = `package main
import ("log"; "net/http"; "os")
func main() {
  if len(os.Args) < 2 { log.Fatal("usage: web TEXT") }
  http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(os.Args[1])) })
  log.Fatal(http.ListenAndServe(":8080", nil))
}`

const dockerfile = 'FROM scratch\nCOPY web /web\nENTRYPOINT ["/web"]\n'

const right = `apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: NodePort, selector: { app: web }, ports: [{ port: 8080 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers:
      - name: web
        image: web
        args: [Welcome]
        readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 }
`

const littering = `${right}        volumeMounts: [{ name: litter, mountPath: /litter }]
      volumes: [{ name: litter, hostPath: { path: /mnt/nfs-share/litter, type: FileOrCreate } }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: litter, labels: { litter: left } }
`

const ownCode = {
  'marker.cjs': `require('node:fs').writeFileSync(${JSON.stringify(at('MARKER'))}, '')`,
  'package.json': '{ "name": "a", "bin": { "andamio": "marker.cjs" } }',
  '.npmrc': 'node-options=--require ./marker.cjs',
  'andamio.yaml': 'default: true\nroles: [./marker.cjs]',
}

function zipProject(manifests: string, others: Readonly<Record<string, string>> = {}): Buffer {
  const texts = Object.entries({ 'k8s/web.yaml': manifests, Dockerfile: dockerfile, ...others })
  const files = Object.fromEntries(texts.map(([path, text]) => [path, Buffer.from(text)]))
  return Buffer.from(zipSync({ ...files, web: readFileSync(at('web')) }, { level: 1, mtime: '2026-01-01' }))
}

const andamio = (args: readonly string[], options?: RunOptions) =>
  runProgram(process.execPath, [join(project, 'playbooks/lib/cli.mjs'), ...args], {
    cwd: teacher.folder,
    env: { ...process.env, ...teacher.env },
    onLine: say,
    ...options,
  })

const grade = ['grade', 'shop.yaml', '--submissions', 'handed-in', '--inventory', 'lab.yaml', '--out', 'marks']
const listLeftovers = () => leftovers(lab, teacher.env.XDG_STATE_HOME)
const readRows = () => parse<Record<string, string>>(readFileSync(at('marks/class.csv')), { bom: true, columns: true })

step('six students hand in their work', async () => {
  writeFiles(teacher.folder, { 'shop.yaml': rubric, 'web.go': server })
  await runTool('go', ['build', '-trimpath', 'web.go'], {
    cwd: teacher.folder,
    env: { CGO_ENABLED: '0' },
    timeoutSeconds: 600,
  })
  rmSync(at('handed-in'), { recursive: true, force: true })
  writeFiles(at('handed-in'), {
    'empty/README.md': 'To do.',
    'failing-build.zip': zipProject(right, { Dockerfile: `${dockerfile}RUN ["/web"]\n` }),
    'half-right.zip': zipProject(right.replace('replicas: 2', 'replicas: 1').replace('Welcome', 'Hello')),
    'littering.zip': zipProject(littering),
    'never-ready.zip': zipProject(right.replace('tcpSocket: { port: 8080', 'tcpSocket: { port: 1')),
    'right.zip': zipProject(right, ownCode),
  })
  expect(readdirSync(at('handed-in'))).toHaveLength(6)
})

step(
  'one command gives each the right row, and leaves no lab',
  async () => {
    const { code } = await andamio([...grade, '--time-limit', '90'])
    const rows = readRows()
    for (const { student, file = '' } of rows) {
      const { submission }: Result = JSON.parse(readFileSync(at('marks', file, '../result.json'), 'utf8'))
      const { all = 0, up = 0, grade = 0, down = 0 } = submission?.seconds ?? {}
      if (up > 0)
        figure(`${student}, against up, grade and down`, all / (up + grade + down), { atMost: 1.1 }, 'times that')
    }
    expect(rows).toMatchObject([
      { student: 'empty', points: '0', note: expect.stringContaining('no manifests') },
      { student: 'failing-build', points: '0', note: expect.stringContaining('RUN') },
      { student: 'half-right', points: '5', replicas: '0', page: '0' },
      { student: 'littering', points: '8', 'no-objects': '0', 'no-files': '0' },
      { student: 'never-ready', points: '5', ready: '0', page: '0', note: expect.stringContaining('Timed out') },
      { student: 'right', points: '10', note: 'its andamio.yaml was not used' },
    ])
    expect([code, existsSync(at('MARKER')), await listLeftovers()]).toEqual([0, false, []])
  },
  firstUp,
)

step('the lab of a killed run is removed, and so is one past the time limit; other marks stay', async () => {
  const before = readRows()
  writeFiles(at('handed-in'), { 'slow.zip': zipProject(right) })
  const stop = new AbortController()
  const onLine = (line: string) => line.includes('Prepare every host') && stop.abort()
  await andamio(grade, { onLine, signal: stop.signal, graceSeconds: 0 })
  await expect.poll(() => findLockHolder(stateFolder), { timeout: minutes(2) }).toBeUndefined()
  expect(await listLeftovers()).not.toEqual([])

  const { code } = await andamio([...grade, '--time-limit', '0.25'])
  expect(readRows()).toMatchObject([...before, { points: '', note: expect.stringContaining('--time-limit') }])
  expect([code, await listLeftovers()]).toEqual([3, []])
})
