// The compatibility fixtures: files that a release's own commands write, and that every later release must open.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { runForText } from '../../engine/process/testing/children.ts'
import { write, writeFiles } from '../../engine/testing/files.ts'
import { versions } from '../../kube/versions.ts'
import { listBackups } from '../../lab/testing/releases.ts'
import { defineEtcdHost } from '../../test/support/etcd-host.ts'
import { prepareIsolation } from '../../test/support/isolate.ts'
import { type NativeHost, startNativeHosts } from '../../test/support/native-host.ts'
import { readSurface } from './surface.ts'

export async function writeFixtures(checkout: string, out: string): Promise<void> {
  mkdirSync(out)
  const writers = { surface: writeSurface, plan: writePlan, backup: writeBackup, results: writeResults }
  for (const [name, writeFixture] of Object.entries(writers)) {
    console.log(`Recording its ${name}`)
    await writeFixture(checkout, out)
  }
}

/** Runs a program of the release, with its state and keys in `folder`. */
async function runIn(folder: string, args: readonly string[], expectedExit: number): Promise<void> {
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state'), XDG_CONFIG_HOME: join(folder, 'config') }
  const { exit, stdout, stderr } = await runForText(process.execPath, args, { cwd: folder, env })
  if (exit !== expectedExit) throw new Error(`${args.join(' ')} exited with ${exit}:\n${stdout}${stderr}`)
}

const writeSurface = async (checkout: string, out: string): Promise<void> =>
  write(join(out, 'surface.json'), `${JSON.stringify(readSurface(checkout))}\n`)

/** For playbooks/saved-plan.test.ts, which replaces /tmp/course by a folder of its own. */
async function writePlan(checkout: string, out: string): Promise<void> {
  const folder = join(checkout, '../course')
  writeFiles(folder, {
    'lab.yaml': 'lab: planned\nprovider: static\nhosts: { cp: { groups: [control-plane], address: 192.0.2.1 } }',
    b: 'old\n',
    'up.mjs': `import { playbook } from '../andamio/playbooks/lib/playbook.mjs'
await playbook('up', { summary: '' }, ({ play, defineRole, resources, thisMachine, Secret }) => {
  const files = [resources.operatorFile('${folder}/a', new Secret('the content')), resources.operatorFileAbsent('${folder}/b')]
  return [play('Write files', { on: thisMachine, roles: [defineRole({ name: 'files', resources: () => files })] })]
})`,
  })
  await runIn(folder, ['up.mjs', '--inventory', join(folder, 'lab.yaml'), '--check', '--out', 'plan.json'], 2)
  write(join(out, 'plan.json'), readFileSync(join(folder, 'plan.json'), 'utf8').replaceAll(folder, '/tmp/course'))
  write(join(out, 'plan.key'), readFileSync(join(folder, 'state/andamio-plans/key')))
}

/** For lab/commands/backup/release.test.ts and test/hosts/backup-hosts.e2e.ts. */
async function writeBackup(checkout: string, out: string): Promise<void> {
  const content = { chapter: (listBackups().at(-1)?.chapter ?? 0) + 1, kubernetesVersion: versions.kubernetes.version }
  const { hosts, sshConfig, folder, remove } = await startNativeHosts(['cp', 'nfs'])
  const [cp, nfs] = hosts as readonly [NativeHost, NativeHost]
  try {
    const { prepare, etcdctl } = defineEtcdHost(cp, sshConfig)
    await prepare()
    await etcdctl('put /registry/configmaps/kube-system/kubeadm-config founded')
    await cp.sh('mkdir -p /srv/volumes/db; echo row >/srv/volumes/db/rows')
    await nfs.sh(`mkdir -p /mnt/nfs-share; echo chapter ${content.chapter} >/mnt/nfs-share/thesis.txt`)
    const groups = { cp: { groups: ['control-plane', 'cluster'] }, nfs: { groups: ['storage'] } }
    const vars = { 'local-storage': { backup: ['/srv/volumes'] } }
    write(
      join(folder, 'lab.yaml'),
      JSON.stringify({ lab: 'own', provider: 'static', static: { sshConfig }, hosts: groups, vars }),
    )
    const createCa = `import('./engine/pki/authority.ts').then(({ openCa }) => openCa('${folder}/state/andamio/own', 'own'))`
    execFileSync(process.execPath, ['--eval', createCa], { cwd: checkout })
    await runIn(
      folder,
      [join(checkout, 'playbooks/lib/cli.mjs'), 'backup', '-i', 'lab.yaml', '--out', 'own.tar.age'],
      0,
    )
    write(join(out, 'backup.tar.age'), readFileSync(join(folder, 'own.tar.age')))
    write(join(out, 'backup-key.txt'), readFileSync(join(folder, 'config/andamio/backup.key')))
    write(join(out, 'backup.json'), `${JSON.stringify(content)}\n`)
  } finally {
    await remove()
  }
}

/** For playbooks/rubrics-of-releases.test.ts. */
async function writeResults(checkout: string, out: string): Promise<void> {
  const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url))
  const shipped = readdirSync(join(checkout, 'rubrics')).filter(file => file.endsWith('.yaml'))
  for (const rubric of [beside('shop.yaml'), ...shipped.map(file => join(checkout, 'rubrics', file))])
    cpSync(rubric, join(out, 'rubrics', basename(rubric)))
  const grade = [process.execPath, beside('grade-samples.ts'), checkout, out]
  execFileSync('env', [...(await prepareIsolation()), ...grade], { stdio: 'inherit' })
}
