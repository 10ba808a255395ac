/** A role with the resources for applications, and a native host for it. */
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { makeKey } from '../../../engine/connection/testing/keys.ts'
import { defineRole } from '../../../engine/play/roles/role.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import type { AnyResource } from '../../../engine/resource/resource.ts'
import { resources as r } from '../../../engine/resources/catalogue.ts'
import type { Download } from '../../../engine/resources/fetch.ts'
import type { ContractCase } from '../../../engine/resources/testing/contract.ts'
import { demoRepositories } from '../../../engine/resources/testing/debs.ts'
import { Secret } from '../../../engine/shell/secret.ts'
import { staticProvider } from '../../../providers/static/static.ts'
import { say } from '../log.ts'
import { type NativeHosts, serveFolder, startNativeHosts } from '../native-host.ts'
import { runRoles } from '../roles/run-roles.ts'
import { type Account, accountOf } from './score.ts'

/** Makes an archive, a wheel, a git repository, Debian packages and a container image, and serves them on the host. */
const prepare = `export DEBIAN_FRONTEND=noninteractive EMAIL=lab@example.org
apt-get -qq update
apt-get -qq install --no-install-recommends busybox-static docker.io docker-compose git nftables python3-venv >/dev/null
${demoRepositories}
apt-get -qq install demo-tool=1 demo-lib=1 >/dev/null
dpkg -i /srv/debs/demo-unused_1.deb >/dev/null; apt-mark auto demo-unused >/dev/null
mkdir -p /srv/www/simple/demo-pkg /srv/origin/bin /srv/data/sub /srv/old/sub /etc/app; touch /srv/data/sub/file
cd /srv/origin; cp /bin/busybox bin; echo 1 >version
tar -czf ../www/tool.tgz .; docker import ../www/tool.tgz box >/dev/null
git init -qb main; git add version; git commit -qm 1; echo 2 >version; git commit -qam 2
cd /srv/www/simple/demo-pkg
for version in 1.0 2.0; do
  info=Demo_Pkg-$version.dist-info; mkdir $info; touch $info/RECORD
  printf 'Metadata-Version: 2.1\\nName: Demo.Pkg\\nVersion: %s\\n' $version >$info/METADATA
  printf 'Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\n' >$info/WHEEL
  python3 -m zipfile -c Demo_Pkg-$version-py3-none-any.whl $info; rm -r $info
done
cp /srv/debs/demo-app_1.deb /srv/www
printf '#port 1\\nlevel debug\\ntrace on\\n' >/etc/app/app.conf
echo today >/srv/news; mkdir -p /srv/spool`

const composeFile = `services:
  web: { image: box, command: [/bin/busybox, sleep, 1d], stop_signal: SIGKILL, restart: unless-stopped }
  migrate: { image: box, command: [/bin/busybox, "true"], network_mode: none }
`

interface Inputs {
  readonly server: string
  readonly tool: Download
  readonly deb: Download
  readonly key: string
  /** A folder on this machine. */
  readonly site: string
}

const channel = r.file({ path: '/etc/app/channel', content: 'stable\n', once: true })

/** In the order of the role; each with the resource that undoes it, if there is one. */
function casesOf({ server, tool, deb, key, site }: Inputs): readonly ContractCase[] {
  const keys = { user: 'app', keys: [key] }
  const venv = { venv: '/opt/venv', user: 'app' }
  const edits = [
    { line: 'port 2', match: /^#?port / },
    { replace: /debug/, with: 'info' },
    { remove: /^trace/ },
    { block: 'peer a\npeer b' },
  ]
  const settings = r.editFile({ path: '/etc/app/app.conf', edits })
  const program = r.archive({ ...tool, path: '/opt/tool', owner: 'app' })
  const index = { id: 'index the tool', user: 'app', env: { TOKEN: new Secret('of the index') } }
  const bootSettings = r.file({ path: '/etc/app/boot.conf', content: 'quiet\n', preserve: false })
  const pairs = [
    [
      r.user({ name: 'app', uid: 4800, comment: 'App', password: new Secret('of the test') }),
      r.userAbsent('app', { removeHome: true }),
    ],
    [r.authorizedKeys(keys), r.authorizedKeysAbsent(keys)],
    [settings],
    [r.file({ path: '/etc/app/seed', content: 'first\n', once: true }), r.fileAbsent('/etc/app/seed')],
    [channel],
    [r.file({ path: '/etc/app/compose.yaml', content: composeFile, backup: true, preserve: false })],
    [
      r.copy({ from: '/etc/debian_version', path: '/opt/copy', mode: '0644', preserve: false }),
      r.fileAbsent('/opt/copy'),
    ],
    [r.download({ ...tool, path: '/opt/tool.tgz', preserve: false }), r.fileAbsent('/opt/tool.tgz')],
    [program, r.archiveAbsent('/opt/tool')],
    ...r.folder({ path: '/opt/site', from: site, owner: 'app', preserve: false }).map(resource => [resource] as const),
    [r.permissions({ path: '/srv/data', recursive: true, owner: 'app', mode: '0750', fileMode: '0640' })],
    [r.directoryAbsent('/srv/old', { recursive: true })],
    [
      r.gitCheckout({ repository: '/srv/origin', path: '/opt/code' }),
      r.directoryAbsent('/opt/code', { recursive: true }),
    ],
    [r.pipPackages(['demo-pkg==2'], { ...venv, index: `${server}/simple` }), r.pipPackagesAbsent(['Demo.Pkg'], venv)],
    [
      r.firewall({ allow: [{ port: 22 }, { port: '5000-5010', from: ['10.0.0.0/8', 'fd00::/8'] }] }),
      r.firewallAbsent(),
    ],
    [
      r.composeProject({ name: 'app', file: '/etc/app/compose.yaml', freshAfter: [settings], jobs: ['migrate'] }),
      r.composeProjectAbsent('app'),
    ],
    ...r.aptUpgrade().map(resource => [resource] as const),
    [r.aptPackages([{ name: 'demo-app', version: '1', deb }], { downgrade: true }), r.aptPackagesAbsent(['demo-app'])],
    [r.aptPackages(['demo-port'], { release: 'backports' }), r.aptPackagesAbsent(['demo-port'])],
    [r.command({ ...index, run: 'echo "$TOKEN" | cat - /opt/tool/version >index', freshAfter: [program] })],
    [bootSettings],
    [r.reboot({ freshAfter: [bootSettings], ifRequired: true })],
    [r.aptAutoremove()],
  ] as const
  return pairs.map(([wish, undo]) => ({ wish, ...(undo && { undo }) }))
}

/** Lists whose resources depend on a value, or on a failure. */
export const controlFlow: Readonly<Record<string, readonly AnyResource[]>> = {
  'a read': [
    r.read({ id: 'channel', script: 'cat /etc/app/channel', after: [channel] }, name => [
      r.file({ path: '/etc/app/feed', content: `${name}\n`, preserve: false }),
      name === 'beta' ? r.file({ path: '/etc/app/beta', content: '' }) : r.fileAbsent('/etc/app/beta'),
    ]),
  ],
  'an attempt that may be refused': r.attempt([r.directoryAbsent('/srv/spool')], {
    rescue: [r.permissions({ path: '/srv/spool', mode: '0700' })],
  }),
  'an attempt that may fail': r.attempt(
    [r.command({ id: 'fetch the news', run: 'cp /srv/news /etc/app/news', creates: '/etc/app/news' })],
    { rescue: [r.file({ path: '/etc/app/no-news', content: '' })] },
  ),
}

export interface ApplicationBed extends NativeHosts {
  cases(): readonly ContractCase[]
  on(script: string): Promise<string>
  account(how: 'check' | 'run'): Promise<Account>
}

export async function startApplicationBed(): Promise<ApplicationBed> {
  const native = await startNativeHosts(['app'], { volumes: ['/var/lib/docker'] })
  const [host] = native.hosts
  try {
    say('installing Docker, git, nftables and Python on a native host')
    await host.sh(prepare)
    const { url: server, download } = await serveFolder(host, '/srv/www')
    const key = makeKey(native.folder, 'app').publicLine
    const site = await writeSite(join(native.folder, 'site'))
    const inputs = { server, key, site, tool: await download('tool.tgz'), deb: await download('demo-app_1.deb') }
    return { ...native, cases: () => casesOf(inputs), on: host.sh, account: how => play(native, inputs, how) }
  } catch (error) {
    await native.remove()
    throw error
  }
}

async function writeSite(folder: string): Promise<string> {
  await mkdir(join(folder, 'bin'), { recursive: true })
  await writeFile(join(folder, 'page'), 'Hello\n')
  await writeFile(join(folder, 'bin/publish'), 'true\n', { mode: 0o755 })
  await symlink('page', join(folder, 'index'))
  return folder
}

async function play({ folder, sshConfig }: NativeHosts, inputs: Inputs, how: 'check' | 'run'): Promise<Account> {
  const role = defineRole({
    name: 'application',
    summary: 'One resource of each kind for applications.',
    vars: {},
    resources: (_, { facts }) => [
      casesOf(inputs).map(({ wish }) => wish),
      r.file({
        path: '/etc/app/machine',
        content: r.text`${facts.map(({ architecture }) => architecture)}\n`,
        preserve: false,
      }),
      Object.values(controlFlow),
    ],
  })
  const lab = { ...labOf(['app']), name: 'application', file: join(folder, 'lab.yaml'), settings: { sshConfig } }
  const provider = staticProvider({ lab, stateFolder: folder, cacheFolder: folder, emit: () => {} })
  const plays = [{ app: [role] }]
  return accountOf(
    (await runRoles({ lab, provider, stateFolder: folder, check: how === 'check', facts: {}, plays })).events,
  )
}
