/**
 * Takes over a lab of an earlier release, with data in every system that stores any: data and credentials stay the same,
 * a plan of that release can be applied, its client still works, and a second `up` changes nothing. Needs root and a
 * clone with its history; 30 to 50 minutes. With KEEP_LAB=1 the lab stays at the end.
 * npm run e2e -- previous-release [COMMIT]
 */
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pRetry from 'p-retry'
import { parse, stringify } from 'yaml'
import { quote } from '../../engine/shell/quote.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { killHost, leftovers } from '../support/local-lab.ts'
import { equal, figure, holds, proof, prove, say } from '../support/proof.ts'
import { checkOut, runPlaybookOf } from '../support/release.ts'
import { changedIds, project, runPlaybook } from '../support/run-playbook.ts'

const run = promisify(execFile)
const commit = process.argv[2] ?? 'c265968'
const lab = nameOfThisRun('e2e-old')
const scratch = await mkdtemp(join(tmpdir(), 'andamio-previous-'))
const old = join(scratch, 'release')
const inventory = join(scratch, 'lab.yaml')
const env = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
const stateFolder = join(env.XDG_STATE_HOME, 'andamio', lab)
const files = { 'first.txt': 'written by the first release\n', 'späť.txt': 'x'.repeat(200_000) }

const playbook = (from: string, name: string, ...args: readonly string[]) =>
  runPlaybookOf(from, name, ['--inventory', inventory, ...args], env)
const now = (name: string, ...args: readonly string[]) => playbook(project, name, ...args)

/** Returns checksums of the lab's files that must not change. */
const checksums = async () => {
  const names = ['id_ed25519', 'pki/ca.crt', 'pki/ca.key', 'file-manager.json', 'registry.json', 'network.json']
  const state = names.map(name => readFile(join(stateFolder, name), 'utf8'))
  return Promise.all([...state, readFile(join(env.XDG_CONFIG_HOME, 'andamio', lab, 'file-manager.json'), 'utf8')])
}

/** Runs the file manager's client of a release, as a user would, with any node of the lab. */
async function client(release: string, cwd: string, ...words: readonly string[]): Promise<string> {
  const access = JSON.parse(await readFile(join(env.XDG_CONFIG_HOME, 'andamio', lab, 'file-manager.json'), 'utf8'))
  const program = join(release, 'images/file-manager/client/clienteFileManager.mjs')
  await mkdir(cwd, { recursive: true })
  const args = [program, '--lab', lab, access.nodes[0], ...words]
  return (await run(process.execPath, args, { cwd, env: { ...process.env, ...env } })).stdout
}

/** Runs a command in a pod, through the earlier release's `ssh`. */
async function exec(namespace: string, pod: string, ...command: readonly string[]): Promise<string> {
  const words = [
    'sudo',
    'kubectl',
    '--kubeconfig=/etc/kubernetes/admin.conf',
    '-n',
    namespace,
    'exec',
    pod,
    '--',
    ...command,
  ]
  const args = ['playbooks/ssh.mjs', '--inventory', inventory, 'cp', '--', words.map(quote).join(' ')]
  return (await run(process.execPath, args, { cwd: old, env: { ...process.env, ...env } })).stdout
}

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

/** The first release has only the file manager. */
const hasSystems = commit !== 'f7dc5fe'
const systemVars = hasSystems ? { raft: { replicas: 3 }, fullstack: { replicas: 1 }, site: { replicas: 1 } } : {}
const stores = hasSystems
  ? [
      { name: 'the Raft store', write: () => raft('put', 'release', marker), read: () => raft('get', 'release') },
      {
        name: 'the notebook',
        write: () => notebook({ method: 'POST', body: JSON.stringify({ text: marker }) }),
        read: () => notebook({}),
      },
      {
        name: "the site's database",
        write: () => wordpress(`add_option('release', '${marker}');`),
        read: () => wordpress(`echo get_option('release');`),
      },
      {
        name: "the site's uploads",
        write: () => wordpress(`wp_upload_bits('release.txt', null, '${marker}');`),
        read: () => wordpress(`readfile(wp_upload_dir()['path'] . '/release.txt');`),
      },
    ]
  : []

async function steps(): Promise<void> {
  await prove(`${commit} builds a lab, and its systems store data`, async () => {
    await checkOut(commit, old)
    const builtin = parse(await readFile(join(old, 'inventory/local.yaml'), 'utf8'))
    await writeFile(inventory, stringify({ ...builtin, lab, vars: { ...builtin.vars, ...systemVars } }))
    equal((await playbook(old, 'up')).exit, 0, 'exit status of its up')
    const place = join(scratch, 'uploaded')
    await mkdir(place)
    for (const [name, content] of Object.entries(files)) await writeFile(join(place, name), content)
    // kube-proxy opens the port soon after the pod is ready, and that release does not wait for it.
    await pRetry(() => client(old, place, 'upload', '--force', ...Object.keys(files)), {
      retries: 60,
      factor: 1,
      shouldRetry: ({ error }) => error.message.includes('ECONNREFUSED'),
    })
    for (const { write } of stores) await write()
  })
  const before = await checksums()

  await prove('this release applies a plan of that release', async () => {
    // That release does not bring pulled images to the disk, and would lose them with the power.
    const sync = ['zx', 'playbooks/ssh.mjs', '--inventory', inventory, 'worker3', '--', 'sudo sync']
    await run('npx', sync, { cwd: project, env: { ...process.env, ...env } })
    await killHost(env.XDG_STATE_HOME, lab, 'worker3')
    const plan = join(scratch, 'plan.json')
    // 3: changes, and what cannot be read on the stopped host.
    equal((await playbook(old, 'up', '--check', '--out', plan)).exit, 3, 'exit status of its check')
    const applied = await runPlaybook('up', ['--plan', plan, '--yes'], env)
    holds(
      applied.exit === 0 || applied.stderr.includes('plan-outdated'),
      `the plan is applied, or refused because this release declares more: ${applied.stderr.slice(-800)}`,
    )
    // A refused plan leaves the host stopped, whose state check mode cannot read.
    if (applied.exit !== 0) equal((await playbook(old, 'up')).exit, 0, 'exit status of an up of that release')
  })

  await prove('up changes the lab as it predicts, and a second one changes nothing', async () => {
    const predicted = changedIds(await now('up', '--check'))
    for (const id of predicted) say(`  predicted: ${id}`)
    const first = await now('up', '--yes')
    equal(first.exit, 0, 'exit status')
    equal(changedIds(first), predicted, 'actual and predicted changes')
    figure('changes of a second up', changedIds(await now('up')).length, { atMost: 0 }, 'changes')
  })

  await prove('data and credentials are unchanged, for the clients of both releases', async () => {
    equal(await checksums(), before, 'keys, certificates, tokens and addresses')
    for (const [name, release] of Object.entries({ this: project, former: old })) {
      const place = join(scratch, name)
      await client(release, place, 'download', ...Object.keys(files))
      for (const [file, content] of Object.entries(files))
        equal(await readFile(join(place, file), 'utf8'), content, `${file}, read by the client of ${name}`)
    }
    // Before the reads: they run programs in the pods, whose CPU time makes the autoscalers add replicas.
    equal((await now('verify')).exit, 0, 'exit status of verify')
    for (const { name, read } of stores) holds((await read()).includes(marker), `${name} has kept its data`)
    equal((await playbook(old, 'status')).exit, 0, "exit status of that release's status")
  })

  if (process.env.KEEP_LAB) return
  await prove('down leaves nothing', async () => {
    equal((await now('down', '--yes')).exit, 0, 'exit status')
    equal(await leftovers(lab, env.XDG_STATE_HOME), [], 'leftovers')
  })
}

await proof(`upgrading a lab of ${commit}`, steps, async () => {
  if (process.env.KEEP_LAB) return say(`kept: the lab ${lab}, with inventory and state in ${scratch}`)
  if ((await leftovers(lab, env.XDG_STATE_HOME)).length > 0) await now('down', '--yes')
  await rm(scratch, { recursive: true, force: true })
})
