/**
 * Times each command on a small and a tenfold input, beside kubectl or beside a bare copy of the same bytes. The lab has
 * one host. Needs root, a built mirror and an idle machine; about a quarter of an hour.
 * node bench/commands.ts [PATTERN OF ROWS]
 */
import assert from 'node:assert'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { sh } from '../engine/shell/sh.ts'
import { labLayout } from '../engine/state/layout.ts'
import { writeFiles } from '../engine/testing/files.ts'
import { deployment, service, textOf } from '../kube/manifest/testing/objects.ts'
import { oneHost, TestLab } from '../test/support/lab.ts'
import { catchInterrupts, timedRun } from './peers/timed-run.ts'
import { andamio } from './sandbox.ts'
import { TenfoldTable } from './tenfold.ts'

process.env.ANDAMIO_DOWNLOADS = 'off'
process.env.ANDAMIO_ACCELERATOR = 'none'

const interrupt = catchInterrupts()
const chosen = new RegExp(process.argv[2] ?? '')
const lab = new TestLab({ name: 'bench', inventory: { hosts: oneHost, apps: { shop: './shop' } } })
const table = new TenfoldTable()
/** Of the small input, which also has one pod with 1,000 lines of logs, and a rubric of ten checks. */
const unitBytes = 5e6
const [forwardedPort, sshPort] = [19_080, 19_081]

async function time(script: string): Promise<number> {
  const env = {
    ...process.env,
    ...lab.env,
    ANDAMIO_INVENTORY: lab.inventory,
    KUBECONFIG: join(lab.folder, 'kubeconfig'),
    KUBECACHEDIR: join(lab.folder, 'kubectl-cache'),
  }
  const functions = sh`andamio() { ${andamio} "$@"; }; on() { ssh -F ssh_config cp "$@"; }`
  const args = ['-eo', 'pipefail', '-c', `${functions}\n${script}`]
  const { exit, output, seconds } = await timedRun(
    { program: 'bash', args, cwd: lab.folder, env },
    lab.folder,
    interrupt,
  )
  assert.equal(exit, 0, `${script}\n${output.slice(-2000)}`)
  return seconds
}

async function compare(row: string, script: string, peer: string): Promise<void> {
  if (chosen.test(row))
    await table.measure(row, async () => ({ seconds: await time(script), peerSeconds: await time(peer) }))
}

function writeProject(size: number): void {
  const names = Array.from({ length: size }, (_, index) => `part${index}`)
  const listen = '$| = 1; $s = IO::Socket::INET->new(LocalPort => 80, Listen => 9); close $c while $c = $s->accept'
  const command = ['sh', '-c', sh`seq 1000; exec perl -MIO::Socket::INET -e ${listen}`]
  const parts = { container: { command }, labels: { tier: 'shop' }, pod: { terminationGracePeriodSeconds: 1 } }
  const checks = names.flatMap(name =>
    Array.from({ length: 10 }, (_, index) => ({ id: `${name}-${index}`, points: 1, get: `deployment/${name}` })),
  )
  writeFiles(lab.folder, {
    'shop/Dockerfile': 'FROM debian:13-slim\nCMD ["sleep", "infinity"]\n',
    'shop/k8s/all.yaml': textOf(names.flatMap(name => [deployment(name, parts), service(name)])),
    'rubric.yaml': JSON.stringify({ name: 'shop', checks }),
    'data/Dockerfile': 'FROM scratch\nCOPY data /\n',
    'data/data': randomBytes(size * unitBytes),
  })
}

async function measureProject(size: number): Promise<void> {
  const read = 'kubectl label --local -f shop/k8s a=b -o yaml'
  const init = `init shop --from single --out shop-${size}.yaml`
  await compare('`init`; `kubectl label --local`', `unset ANDAMIO_INVENTORY; andamio ${init}`, read)
  await compare('`render`; `kubectl label --local`', 'andamio render', read)
  const apply = 'kubectl apply --server-side --force-conflicts --dry-run=server -f shop/k8s'
  await compare('`up --check`; a dry run of `kubectl apply`', 'andamio up --check', apply)
  await compare('a converged `up`; a dry run of `kubectl apply`', 'andamio up', apply)
  await compare('`status`; `kubectl get`', 'andamio status', 'kubectl get nodes,pods,deployments,services -A')
  const logs = 'kubectl logs -l tier=shop --tail 1000 --prefix'
  await compare('`logs`; `kubectl logs`', 'andamio logs shop --no-follow --tail 1000', logs)
  await compare('`grade`; `kubectl get`', 'andamio grade rubric.yaml', 'kubectl get deployments -o json')
}

/** Leaves the data in a folder that a backup saves. */
async function measureData(size: number): Promise<void> {
  const upload = "on 'sudo dd of=/mnt/nfs-share/data conv=fsync bs=1M' <data/data"
  await time(upload)
  const download = (port: number) => `cmp data/data - </dev/tcp/127.0.0.1/${port}`
  await compare('`forward`; `ssh -L`', download(forwardedPort), download(sshPort))
  await compare('`image build`; a copy with ssh', 'andamio image build -t data data', upload)
  await time('andamio image remove --yes data')
  const archive = `backup-${size}.tar.age`
  // tar fails on a file that etcd writes meanwhile.
  const save = `on 'sudo cp /var/lib/etcd/member/snap/db /var/tmp; sudo tar -c /mnt/nfs-share /var/tmp/db' >by-hand.tar
sync by-hand.tar`
  await compare('`backup`; tar through ssh', `andamio backup --yes --out ${archive}`, save)
  const unpack = "on 'sudo tar -xC /var/tmp; sync' <by-hand.tar"
  await compare('`restore`; tar through ssh, without a restart', `andamio restore --yes ${archive}`, unpack)
}

/** The server sends the data to each client. Both tunnels end when the host stops. */
async function openTunnels(): Promise<void> {
  const server = `$s = IO::Socket::INET->new(LocalPort => 9876, Listen => 9);
while ($c = $s->accept) { open $f, '<', '/mnt/nfs-share/data'; syswrite $c, $b while sysread $f, $b, 65536; close $c }`
  await lab.on('cp', sh`echo ${server} >/run/send.pl; systemd-run --quiet perl -MIO::Socket::INET /run/send.pl`)
  await time(`andamio forward --background ${forwardedPort}:cp:9876
ssh -F ssh_config -fNL ${sshPort}:127.0.0.1:9876 cp >/dev/null 2>&1`)
}

try {
  for (const size of [1, 10]) {
    writeProject(size)
    await time('andamio up --yes')
    if (size === 1) {
      await lab.writeSshConfig(['cp'])
      // The first run of a command builds the bundle of its sources, and kubectl's fills its cache.
      await time('andamio kubeconfig --out kubeconfig; kubectl get nodes; andamio init --help; andamio grade --help')
      await openTunnels()
    }
    await measureProject(size)
    await measureData(size)
  }
  await time('andamio stop --yes')
  const copy = sh`cp --sparse=always ${labLayout(lab.stateFolder).host('cp').disk} disk.img; sync disk.img`
  await compare('`checkpoint save`; `cp` of the disk', 'andamio checkpoint save --yes bench', copy)
} finally {
  table.print()
  await lab.end()
  await table.save('commands')
}
