/**
 * Applies 4 and 40 resources of each kind to a native host, beside one bare ssh whose script does the same work without
 * looking first. Needs root and an idle machine; about three minutes. Kinds that need the host's kernel, a reboot, Docker
 * or PyPI are left out.
 * node bench/kinds.ts [PATTERN OF KINDS]
 */
import assert from 'node:assert'
import { join } from 'node:path'
import { sh } from '../engine/shell/sh.ts'
import { writeFiles } from '../engine/testing/files.ts'
import { serveFolder, startNativeHosts } from '../test/support/native-host.ts'
import { catchInterrupts, timedRun } from './peers/timed-run.ts'
import { playSite, siteOf } from './sandbox.ts'
import { TenfoldTable } from './tenfold.ts'

const interrupt = catchInterrupts()
const chosen = new RegExp(process.argv[2] ?? '')
const sizes = [4, 40]

const { hosts, sshConfig, folder, remove } = await startNativeHosts(['h1'])
const [host] = hosts
const project = join(folder, 'project')

/** `NAME` stands for a new name in the arguments of the kind, and in the script. */
type Kinds = Readonly<Record<string, readonly [args: readonly unknown[], script: string]>>

async function prepareKinds(): Promise<Kinds> {
  await host.sh(`apt-get -qq update; apt-get -qq install --no-install-recommends git cron
mkdir /opt/served; cd /opt/served; seq 10000 >data; tar -czf data.tar.gz data
git init -q /opt/origin; cd /opt/origin; seq 10 >data; git add .; git -c user.name=a -c user.email=a@example.org commit -qm Add`)
  const served = await (await serveFolder(host, '/opt/served')).download('data.tar.gz')
  const key = (await host.sh('cat /etc/ssh/login_key')).trim()
  const [path, unit] = ['/srv/NAME', '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n']
  const fetch = `curl -sf ${served.url}`
  return {
    file: [[{ path, content: 'NAME' }], `echo NAME >${path}; sync ${path}`],
    editFile: [[{ path, edits: [{ line: 'a' }] }], `echo a >>${path}; sync ${path}`],
    permissions: [[{ path, mode: '0600' }], `chmod 600 ${path}`],
    copy: [[{ from: path, path: `${path}.copy` }], `cp ${path} ${path}.copy; sync ${path}.copy`],
    fetchFile: [[{ from: path, into: 'fetched' }], `cat ${path}`],
    fileAbsent: [[path], `rm ${path}`],
    directory: [[{ path }], `mkdir ${path}`],
    mount: [
      [{ what: 'tmpfs', where: path, type: 'tmpfs' }],
      `echo tmpfs ${path} tmpfs defaults 0 0 >>/etc/fstab; mount ${path}`,
    ],
    symlink: [[{ path: `${path}.link`, target: path }], `ln -s ${path} ${path}.link`],
    command: [[{ id: 'NAME', run: `touch ${path}.done`, creates: `${path}.done` }], `touch ${path}.done`],
    assertion: [[{ id: 'NAME', script: 'uname', expect: 'Linux', next: 'Use Linux.' }], 'uname'],
    waitFor: [[{ id: 'NAME', script: 'uname', limitSeconds: 5 }], 'uname'],
    download: [[{ ...served, path: `${path}.tgz` }], `${fetch} -o ${path}.tgz; sha256sum ${path}.tgz`],
    archive: [[{ ...served, path: `${path}.d` }], `mkdir ${path}.d; ${fetch} | tar -xzC ${path}.d`],
    gitCheckout: [[{ repository: '/opt/origin', path: `${path}.git` }], `git clone -q /opt/origin ${path}.git`],
    group: [[{ name: 'gNAME' }], 'groupadd gNAME'],
    user: [[{ name: 'NAME' }], 'useradd -m NAME'],
    authorizedKeys: [
      [{ user: 'NAME', keys: [key] }],
      sh`install -do NAME /home/NAME/.ssh; echo ${key} | install -o NAME /dev/stdin /home/NAME/.ssh/authorized_keys`,
    ],
    cronJob: [[{ name: 'NAME', schedule: '0 0 1 1 *', run: 'true' }], "echo '0 0 1 1 * root true' >/etc/cron.d/NAME"],
    systemdUnit: [
      [{ name: 'NAME.service', unitFile: unit, enabled: true, running: true }],
      sh`echo ${unit} >/etc/systemd/system/NAME.service; systemctl -q enable --now NAME`,
    ],
  }
}

async function time([program = '', ...args]: readonly string[]): Promise<number> {
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state') }
  const { exit, output, seconds } = await timedRun({ program, args, cwd: project, env }, folder, interrupt)
  assert.equal(exit, 0, output.slice(-1000))
  return seconds
}

const repeat = (text: string, prefix: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => text.replaceAll('NAME', `${prefix}${count}x${index}`))
const bySsh = (script: string) => time(['ssh', '-F', sshConfig, 'h1', sh`sudo sh -ec ${script}`])

const table = new TenfoldTable()
try {
  const inventory = { lab: 'kinds', provider: 'static', static: { sshConfig }, hosts: { h1: { groups: ['web'] } } }
  writeFiles(project, { 'lab.yaml': JSON.stringify({ ...inventory, groups: { web: {} } }), ...siteOf('[]') })
  // Builds the bundle of the sources.
  await time(playSite)
  const loginSeconds = await bySsh('true')
  for (const [kind, [args, script]] of Object.entries(await prepareKinds()).filter(([kind]) => chosen.test(kind)))
    for (const size of sizes) {
      writeFiles(project, siteOf(`[${repeat(`resources.${kind}(...${JSON.stringify(args)})`, 'our', size)}]`))
      await table.measure(`${kind}, first run`, async () => ({
        seconds: await time(playSite),
        peerSeconds: await bySsh(repeat(script, 'peer', size).join('\n')),
      }))
      await table.measure(`${kind}, converged; a login`, async () => ({
        seconds: await time(playSite),
        peerSeconds: loginSeconds,
      }))
    }
} finally {
  table.print()
  await remove()
  await table.save('kinds')
}
