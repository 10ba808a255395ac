/** A fresh Debian 13 in namespaces of its own, with ufw turned on and a user who has only cloned this commit. Needs root. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { debianSite } from '../../mirror/debian.ts'
import { maxMapCount, raiseSysctl, releaseSysctl, requiredMapCount } from '../../providers/local/shared-sysctl.ts'
import { runScript } from './ordinary-user.ts'
import { project } from './run-playbook.ts'
import { minutes } from './step.ts'
import { until } from './until.ts'

const [uid, home] = ['1500', '/home/student']
const checkout = `${home}/Prácticas de SD/andamio`
const packages = 'ca-certificates,dnsmasq-base,faketime,git,gpgv,libatomic1,sudo,ufw'

export function useDebianLaptop() {
  const { KEEP_LAB } = process.env
  const folder = KEEP_LAB ? resolve(KEEP_LAB, 'laptop') : mkdtempSync(join(tmpdir(), 'andamio-laptop-'))
  const [root, pidFile] = [join(folder, 'root'), join(folder, 'pid')]
  const readPid = () => readFileSync(pidFile, 'utf8').trim()
  const asRoot = () => [
    ...['nsenter', '--all', '--target', readPid(), 'env', '-i', 'PATH=/usr/sbin:/usr/bin', 'LANG=C.UTF-8'],
    ...['NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt', 'AWS_EC2_METADATA_DISABLED=true'],
    'ANDAMIO_DOWNLOADS=off',
  ]
  const asUser = () => [
    ...[...asRoot(), 'setpriv', '--reuid', uid, '--regid', uid, '--clear-groups', 'env', '--chdir', checkout],
    ...[`HOME=${home}`, 'PATH=/usr/local/bin:/usr/bin', 'npm_config_update_notifier=false', 'npm_config_audit=false'],
  ]

  async function boot(): Promise<void> {
    writeFileSync(pidFile, await runScript([], sh`setsid ${join(project, 'test/support/debian-laptop.sh')} ${root}`))
    await runScript(asRoot(), 'ufw --force enable')
  }

  async function cutPower(): Promise<void> {
    process.kill(Number(readPid()), 'SIGKILL')
    await until("the laptop's processes end", 60, async () => !existsSync(`/proc/${readPid()}`))
  }

  beforeAll(async () => {
    // No namespace has a value of its own.
    await raiseSysctl(basename(folder), requiredMapCount([]), maxMapCount)
    if (existsSync(pidFile)) return
    const site = await debianSite((program, args) => runScript([], sh`${program} ${args}`))
    await runScript(
      [],
      sh`mkdir -p ${root}; mmdebstrap --quiet --variant=important --include=${packages} trixie ${root} ${site}
cp -r --parents /usr/local/share/ca-certificates ${root}
git clone --quiet --no-local ${project} ${join(root, checkout)}`,
    )
    await boot()
    // apt checks signatures as on Ubuntu 26.04.
    await runScript(
      asRoot(),
      `update-ca-certificates; useradd --uid ${uid} student; chown -R student: ${home}
echo 'APT::Key::GPGVCommand "gpgv";' >/etc/apt/apt.conf.d/90gpgv`,
    )
  }, minutes(15))

  afterAll(async () => {
    if (KEEP_LAB) return
    await cutPower()
    await releaseSysctl(basename(folder), maxMapCount)
    rmSync(folder, { recursive: true })
  })

  return {
    /** The user's home folder, as this machine sees it. */
    home: join(root, home),
    asUser,
    sh: (script: string) => runScript(asUser(), script),
    administer: (script: string) => runScript(asRoot(), script),
    reboot: () => cutPower().then(boot),
  }
}
