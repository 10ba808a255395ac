/**
 * Records how 20 runs end, eight of them failing or blocked, for a reader who has not seen the manual. The reader gets
 * `endings.txt`, with the last 15 lines of each, and says whether it worked, what was lost and what to type next.
 * `answers.json` has the right answers, exit codes and line counts; `NUMBER.txt` has each whole output.
 *
 * No cluster runs: plans are made without a network, roles are played on two containers, and the local lab is stopped
 * and has empty disks. Needs root and systemd-container; two minutes.
 *
 *   npx tsx bench/endings.ts FOLDER [CHECKOUT]
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, truncateSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { write, writeFiles } from '../engine/testing/files.ts'
import { startNativeHosts } from '../test/support/native-host.ts'
import { project } from '../test/support/run-playbook.ts'

interface Trial {
  readonly command: string
  readonly worked: boolean
  readonly lost?: string
  readonly next: string
  /** Presses Ctrl-C once this is printed. */
  readonly interruptAt?: string
}

const trials: readonly Trial[] = [
  { command: 'up --check -i local', worked: true, next: 'up' },
  { command: 'up --check -i practice', worked: true, next: 'up' },
  { command: 'up --check -i vagrant', worked: false, next: 'install Vagrant, or choose another provider' },
  { command: 'up --check -i docker', worked: false, next: 'start Docker' },
  { command: 'up --check -i ec2', worked: false, next: 'aws configure' },
  { command: 'status -i practice', worked: false, next: 'up' },
  { command: 'up --check -i web.yaml', worked: true, next: 'up' },
  { command: 'up -i web.yaml', worked: true, next: 'nothing' },
  { command: 'up -i web.yaml', worked: true, next: 'nothing' },
  { command: 'status -i web.yaml', worked: true, next: 'nothing' },
  { command: 'up -i web.yaml --var web.step=false', worked: false, next: 'correct the role, then up' },
  {
    command: "up -i web.yaml --var 'web.step=sleep 3'",
    interruptAt: 'changed',
    worked: false,
    next: 'the same command',
  },
  { command: 'checkpoint save monday -i term.yaml', worked: true, next: 'nothing, or revert later' },
  {
    command: 'checkpoint revert monday --yes -i term.yaml',
    worked: true,
    lost: 'all changes since monday',
    next: 'nothing, or up',
  },
  { command: 'stop -i term.yaml', worked: true, next: 'up, to start again' },
  { command: 'down --check -i protected.yaml', worked: false, next: 'set protect: false, then up' },
  { command: 'down -i term.yaml', worked: false, next: 'down --yes' },
  { command: 'down --check -i term.yaml', worked: true, next: 'down' },
  {
    command: 'down --yes -i term.yaml',
    worked: true,
    lost: 'five disks, the keys and the checkpoint',
    next: 'nothing',
  },
  { command: 'down --yes -i term.yaml', worked: true, next: 'nothing' },
]

const role = `import { defineRole, resources } from 'andamio'
const { command, directory, file, systemdUnit, user } = resources
export default defineRole({
  name: 'web',
  vars: { step: 'true' },
  resources: ({ step }) => [
    user({ name: 'web' }),
    directory({ path: '/srv/web', owner: 'web' }),
    file({ path: '/srv/web/index.html', content: step }),
    command({ id: 'publish', run: step + ' && cp /srv/web/index.html /srv/live', done: 'test -e /srv/live && cmp -s /srv/web/index.html /srv/live', reason: 'a copy' }),
    systemdUnit({ name: 'web', unitFile: '[Service]\\nExecStart=sleep infinity\\n', running: true }),
  ],
})
`

function writeProject(folder: string, checkout: string, sshConfig: string): void {
  const hosts = ['cp', 'worker1', 'worker2', 'worker3', 'nfs']
  const term = `lab: term\nprovider: local\nroles: []\nhosts:\n${hosts.map(host => `  ${host}: { memory: 1G, cpus: 1 }\n`).join('')}`
  writeFiles(folder, {
    'web.mjs': role,
    'web.yaml': `lab: web\nprovider: static\nstatic: { sshConfig: ${sshConfig} }\nhosts: { web1: {}, web2: {} }\nroles: [{ role: ./web.mjs, on: all }]\n`,
    'term.yaml': term,
    'protected.yaml': `${term}protect: true\n`,
  })
  for (const host of hosts) {
    const disk = join(folder, '.local/state/andamio/term/hosts', host, 'disk.img')
    write(disk, '')
    truncateSync(disk, 2 ** 28)
  }
  mkdirSync(join(folder, 'node_modules/.bin'), { recursive: true })
  symlinkSync(join(checkout, 'playbooks/lib/cli.mjs'), join(folder, 'node_modules/.bin/andamio'))
  symlinkSync(checkout, join(folder, 'node_modules/andamio'))
}

async function record({ command, interruptAt }: Trial, folder: string) {
  const env = {
    PATH: process.env.PATH,
    HOME: folder,
    AWS_EC2_METADATA_DISABLED: 'true',
    ANDAMIO_DOWNLOADS: 'off',
    DOCKER_HOST: `unix://${folder}/docker.sock`,
    LIBVIRT_DEFAULT_URI: `qemu+unix:///system?socket=${folder}/libvirt.sock`,
  }
  const script = `exec ${command.includes('web.yaml') ? '' : 'unshare --net'} node "$0" ${command} 2>&1`
  const cli = join(folder, 'node_modules/.bin/andamio')
  const child = spawn('sh', ['-c', script, cli], { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
    if (interruptAt && output.includes(interruptAt) && !child.killed) child.kill('SIGINT')
  })
  const [exit] = await once(child, 'close')
  return { exit: exit as number | null, output }
}

const [out, checkout = project] = process.argv.slice(2).map(path => resolve(path))
if (!out) throw new Error('usage: npx tsx bench/endings.ts FOLDER [CHECKOUT]')
const { folder, sshConfig, remove } = await startNativeHosts(['web1', 'web2'])
try {
  writeProject(folder, checkout, sshConfig)
  const [endings, answers]: [string[], object[]] = [[], []]
  for (const [index, trial] of trials.entries()) {
    const { exit, output } = await record(trial, folder)
    const all = output.trimEnd().split('\n')
    const lines = all.filter(line => !/^ {2}(running|waiting|started) /.test(line)).length
    console.log(`${index + 1}. ${trial.command}: exit ${exit}, ${lines} lines`)
    write(join(out, `${index + 1}.txt`), output)
    endings.push(`=== Run ${index + 1}`, ...all.slice(-15), '')
    answers.push({ run: index + 1, lost: 'nothing', ...trial, exit, lines })
  }
  writeFiles(out, { 'endings.txt': endings.join('\n'), 'answers.json': `${JSON.stringify(answers, null, 1)}\n` })
} finally {
  await remove()
}
