/**
 * Takes over a lab of an earlier release, with data in every system that stores any: data and credentials stay the same,
 * a plan of that release can be applied, its client still works, a second `up` changes nothing, and its backup is
 * restored. Needs root and a clone with its history; 30 to 50 minutes.
 * npm run e2e -- previous-release [COMMIT] [--files-only]
 */

import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import pRetry from 'p-retry'
import { expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { quote } from '../../engine/shell/quote.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { checkOut, runPlaybookOf } from '../support/release.ts'
import { changedIds, project, runPlaybook } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const run = promisify(execFile)
const { values, positionals } = parseArgs({ allowPositionals: true, options: { 'files-only': { type: 'boolean' } } })
const [commit = 'd3028871'] = positionals
const lab = useNewLab({ name: 'previous' })
const { folder: scratch, inventory, env, stateFolder } = lab
const old = join(scratch, 'release')
const files = { 'first.txt': 'written by the first release\n', 'späť.txt': 'x'.repeat(200_000) }

const playbook = (from: string, name: string, ...args: readonly string[]) =>
  runPlaybookOf(from, name, ['--inventory', inventory, ...args], env)
const now = (name: string, ...args: readonly string[]) => playbook(project, name, ...args)

/** Returns checksums of the lab's files that must not change. */
const checksums = async () => {
  const names = ['id_ed25519', 'pki/ca.crt', 'pki/ca.key', 'file-manager.json', 'registry.json', 'network.json']
  const state = names.map(name => readFile(join(stateFolder, name), 'utf8'))
  return Promise.all([...state, readFile(join(env.XDG_CONFIG_HOME, 'andamio', lab.name, 'file-manager.json'), 'utf8')])
}

/** Runs the file manager's client of a release, as a user would, with any node of the lab. */
async function client(release: string, cwd: string, ...words: readonly string[]): Promise<string> {
  const access = JSON.parse(await readFile(join(env.XDG_CONFIG_HOME, 'andamio', lab.name, 'file-manager.json'), 'utf8'))
  const program = join(release, 'images/file-manager/client/clienteFileManager.mjs')
  await mkdir(cwd, { recursive: true })
  const args = [program, '--lab', lab.name, access.nodes[0], ...words]
  return (await run(process.execPath, args, { cwd, env: { ...process.env, ...env } })).stdout
}

const exec = (namespace: string, pod: string, ...command: readonly string[]): Promise<string> =>
  lab.kubectl(`-n ${namespace} exec ${pod} -- ${command.map(quote).join(' ')}`)

const listBoots = () =>
  Promise.all(['cp', 'worker1', 'nfs'].map(host => lab.on(host, 'cat /proc/sys/kernel/random/boot_id')))

const marker = `written-by-${commit}`
const raft = (...words: readonly string[]) => exec('default', 'cliente', 'cliente', ...words)
const notebook = (request: RequestInit) =>
  exec(
    'fullstack',
    'deployment/api',
    'node',
    '-e',
    `fetch('http://127.0.0.1:3000/api/entries', ${JSON.stringify(request)}).then(response => response.text()).then(console.log)`,
  )
const wordpress = (php: string) =>
  exec(
    'site',
    'deployment/wordpress',
    'php',
    '-r',
    `$_SERVER['HTTP_HOST'] = 'localhost'; require '/usr/share/wordpress/wp-load.php'; ${php}`,
  )
const uploadPath = "wp_upload_dir()['path'] . '/release.txt'"

/** The first release has only the file manager. */
const hasSystems = commit !== 'f7dc5fe' && !values['files-only']
const systemVars = hasSystems ? { raft: { replicas: 3 }, fullstack: { replicas: 1 }, site: { replicas: 1 } } : {}
const stores = hasSystems
  ? [
      {
        name: 'the Raft store',
        write: (text: string) => raft('put', 'release', text),
        read: () => raft('get', 'release'),
      },
      {
        name: 'the notebook',
        write: (text: string) => notebook({ method: 'POST', body: JSON.stringify({ text }) }),
        read: () => notebook({}),
      },
      {
        name: "the site's database",
        write: (text: string) => wordpress(`update_option('release', '${text}');`),
        read: () => wordpress(`echo get_option('release');`),
      },
      {
        name: "the site's uploads",
        write: (text: string) => wordpress(`@unlink(${uploadPath}); wp_upload_bits('release.txt', null, '${text}');`),
        read: () => wordpress(`readfile(${uploadPath});`),
      },
    ]
  : []

/** Backups and apps came with 0.3.0. */
const isRecent = !['f7dc5fe', 'c265968'].includes(commit)
const backup = join(scratch, 'old.tar.age')
const savedChecksums = join(scratch, 'checksums.json')
/** A manifest that only the old release declares. */
const retired = join(old, 'manifests/probe/90-retired.yaml')

async function writeInventory(): Promise<void> {
  const builtin = parse(await readFile(join(old, 'inventory/local.yaml'), 'utf8'))
  await writeFile(inventory, stringify({ ...builtin, lab: lab.name, vars: { ...builtin.vars, ...systemVars } }))
}
// The fixture has replaced the inventory of a kept lab.
if (existsSync(old)) await writeInventory()

async function expectSameFiles(): Promise<void> {
  const before = JSON.parse(await readFile(savedChecksums, 'utf8'))
  expect(await checksums(), 'keys, certificates, tokens and addresses').toEqual(before)
  for (const [name, release] of Object.entries({ this: project, former: old })) {
    const place = join(scratch, name)
    await rm(place, { recursive: true, force: true })
    await client(release, place, 'download', ...Object.keys(files))
    for (const [file, content] of Object.entries(files))
      expect(await readFile(join(place, file), 'utf8'), `${file}, read by the client of ${name}`).toEqual(content)
  }
}

const listLabelled = async (): Promise<readonly string[]> =>
  (await lab.kubectl('get configmaps,secrets,services -A -l andamio.dev/owned-by -o name')).split('\n')

step(
  `${commit} builds a lab, and its systems store data`,
  async () => {
    if (!existsSync(old)) await checkOut(commit, old)
    await writeInventory()
    const metadata = { namespace: 'probe', name: 'retired' }
    if (isRecent) await writeFile(retired, stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata }))
    expect((await playbook(old, 'up')).exit, 'exit status of its up').toBe(0)
    const place = join(scratch, 'uploaded')
    await mkdir(place, { recursive: true })
    for (const [name, content] of Object.entries(files)) await writeFile(join(place, name), content)
    // kube-proxy opens the port soon after the pod is ready, and that release does not wait for it.
    await pRetry(() => client(old, place, 'upload', '--force', ...Object.keys(files)), {
      retries: 60,
      factor: 1,
      shouldRetry: ({ error }) => error.message.includes('ECONNREFUSED'),
    })
    for (const { write } of stores) await write(marker)
    await writeFile(savedChecksums, JSON.stringify(await checksums()))
    if (isRecent) expect.soft((await playbook(old, 'backup', '--out', backup)).exit, 'its backup').toBe(0)
  },
  firstUp,
)

step('this release applies a plan of that release', async () => {
  // That release does not bring pulled images to the disk, and would lose them with the power.
  await lab.on('worker3', 'sync')
  await lab.killHost('worker3')
  const plan = join(scratch, 'plan.json')
  // 3: changes, and what cannot be read on the stopped host.
  expect((await playbook(old, 'up', '--check', '--out', plan)).exit, 'exit status of its check').toBe(3)
  const applied = await runPlaybook('up', ['--plan', plan, '--yes'], env)
  assert(
    applied.exit === 0 || applied.stderr.includes('plan-outdated'),
    `the plan is applied, or refused because this release declares more: ${applied.stderr.slice(-800)}`,
  )
  // A refused plan leaves the host stopped, whose state check mode cannot read.
  if (applied.exit !== 0) expect((await playbook(old, 'up')).exit, 'exit status of an up of that release').toBe(0)
})

// After the last `up` of the old release, which would prune the copies.
if (isRecent)
  step('a student copies objects, and a manifest is removed', async () => {
    await lab.on(
      'cp',
      `export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl expose deployment server-deployment --name mine
kubectl get secret file-manager-server -o yaml |
  sed -E 's/^  name: .*/  name: mine/; /^  (uid|resourceVersion):/d' | kubectl create -f -`,
    )
    await rm(retired)
    expect.soft(await listLabelled()).toContain('configmap/retired')
  })

step(
  'up changes the lab as it predicts, and a second one changes nothing',
  async () => {
    const predicted = changedIds(await now('up', '--check'))
    for (const id of predicted) say(`  predicted: ${id}`)
    const boots = await listBoots()
    const first = await now('up', '--yes')
    expect(first.exit, 'exit status').toBe(0)
    expect(changedIds(first), 'actual and predicted changes').toEqual(predicted)
    expect(await listBoots(), 'no host has restarted').toEqual(boots)
    // The parts of earlier releases have other versions.
    if (['118efce7', 'd3028871'].includes(commit))
      expect(predicted.join('\n')).not.toContain('mirror kernel, packages and images')
    figure('changes of a second up', changedIds(await now('up')).length, { atMost: 0 }, 'changes')
  },
  minutes(30),
)

if (isRecent)
  step("the removed manifest's object is pruned, and the student's copies stay", async () => {
    const objects = await listLabelled()
    expect.soft(objects).not.toContain('configmap/retired')
    expect.soft(objects).toEqual(expect.arrayContaining(['service/mine', 'secret/mine']))
  })

step(
  'data and credentials are unchanged, for the clients of both releases',
  async () => {
    await expectSameFiles()
    // Before the reads: they run programs in the pods, whose CPU time makes the autoscalers add replicas.
    expect((await now('verify')).exit, 'exit status of verify').toBe(0)
    for (const { name, read } of stores) assert((await read()).includes(marker), `${name} has kept its data`)
    expect((await playbook(old, 'status')).exit, "exit status of that release's status").toBe(0)
  },
  minutes(30),
)

if (isRecent)
  step(
    'this release restores a backup of that release',
    async () => {
      const later = 'written-after-the-backup'
      for (const { write } of stores) await write(later)
      await lab.on('nfs', 'rm -f /mnt/nfs-share/FileManagerDir/first.txt')
      await lab.succeed('restore', backup, '--yes')
      await expectSameFiles()
      for (const { name, read } of stores) {
        await expect.poll(read, { message: name, interval: 2000 }).toContain(marker)
        expect(await read(), name).not.toContain(later)
      }
    },
    minutes(30),
  )
