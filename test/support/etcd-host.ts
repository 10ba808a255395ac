// A native host that `backup` and `restore` take for a control plane, with real etcd and kubeadm. It cannot run a
// kubelet: etcd is a unit, and a stand-in for `ctr` runs the programs of its image.
import { execFileSync } from 'node:child_process'
import { stringify } from 'yaml'
import { Secret } from '../../engine/shell/secret.ts'
import { sh } from '../../engine/shell/sh.ts'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { encryptionFlag, nodePaths } from '../../kube/kubeadm/config.ts'
import { encryptionConfig } from '../../kube/kubeadm/encryption-config.ts'
import { etcdImage, kubernetesImages, kubernetesMinors, versions } from '../../kube/versions.ts'
import type { NativeHost } from './native-host.ts'
import { findPrograms } from './real-control-plane.ts'

/** A backup is restored in the image of its own minor. Here, today's programs stand for all of them. */
const etcdImages = Object.values(kubernetesMinors).map(({ etcd }) => etcdImage(etcd))

/** The real `ctr run` of containerd 2.3.9 rarely loses all output of a short program. This one loses every other. */
const ctr = `#!/bin/sh
case "$3 $4" in
  'images list') printf '%s\\n' ${etcdImages.join(' ')} ;;
  'run --rm')
    shift 8
    lost=/run/lost-$(echo "$*" | cksum | tr ' ' -)
    rmdir "$lost" 2>/dev/null || { mkdir "$lost"; exec >/dev/null; }
    exec "$@" ;;
  'tasks list') if pidof -q etcd; then echo etcd; fi ;;
  'tasks delete') systemctl stop etcd ;;
  *) exit 64 ;;
esac`

export const ourKeyFile = nodePaths().encryption
const quotaBytes = 2_000_000
const issue = (certificate: string) => sh`kubeadm init phase certs ${certificate} --config /root/kubeadm.yaml`

export const configOf = (name: string): string =>
  encryptionConfig([{ name, secret: new Secret(Buffer.alloc(32, name).toString('base64')) }]).trim()

export const [clusterUid, lostClusterUid] = ['11111111', '22222222'].map(
  start => `${start}-0000-4000-8000-000000000000`,
)

export function defineEtcdHost(cp: NativeHost, sshConfig: string) {
  const etcdctl = (args: string) => cp.sh(`${etcdctlScript}\netcdctl ${args}`)
  const revision = async () => Number(/"Revision" : (\d+)/.exec(await etcdctl('endpoint status -w fields'))?.[1])

  const writeManifest = (keyFile: string, version: string = versions.kubernetes.version) =>
    cp.sh(sh`mkdir -p /etc/kubernetes/manifests
echo ${`    - --${encryptionFlag}=${keyFile}\n    image: ${kubernetesImages(version).apiServer}`} >/etc/kubernetes/manifests/kube-apiserver.yaml`)

  async function startEtcd(): Promise<void> {
    await writeManifest(ourKeyFile)
    await cp.sh(`${issue('etcd-server')}; ${issue('etcd-healthcheck-client')}; cd /etc/kubernetes
systemd-run --unit etcd --service-type notify --same-dir etcd --name cp --data-dir /var/lib/etcd \
  --listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379 --client-cert-auth \
  --cert-file pki/etcd/server.crt --key-file pki/etcd/server.key --trusted-ca-file pki/etcd/ca.crt \
  --quota-backend-bytes ${quotaBytes}`)
  }

  /** Leaves etcd as a rotation does. support/api/backup-objects.ts has the bytes of a real API server. */
  async function rotateKey(name: string, file = ourKeyFile): Promise<void> {
    await cp.sh(sh`mkdir -p "$(dirname ${file})"; echo ${configOf(name)} >${file}`)
    await etcdctl(`put /registry/secrets/default/db k8s:enc:secretbox:v1:${name}:ciphertext`)
    await etcdctl(`compaction --physical ${await revision()}; etcdctl defrag`)
  }

  async function prepare(): Promise<void> {
    const programs = ['etcd', 'etcdctl', 'etcdutl', 'kubeadm'].map(await findPrograms())
    execFileSync('scp', ['-qF', sshConfig, ...programs, 'root@cp:/usr/local/bin'])
    const kubeadm = [
      { kind: 'InitConfiguration', localAPIEndpoint: { advertiseAddress: cp.address } },
      {
        kind: 'ClusterConfiguration',
        kubernetesVersion: versions.kubernetes.version,
        encryptionAlgorithm: 'ECDSA-P256',
      },
    ].map(part => stringify({ apiVersion: 'kubeadm.k8s.io/v1beta4', ...part }))
    await cp.sh(sh`echo ${ctr} >/usr/local/bin/ctr; chmod +x /usr/local/bin/ctr
echo ${kubeadm.join('---\n')} >/root/kubeadm.yaml`)
    await cp.sh(issue('all'))
    await startEtcd()
    await etcdctl(`put ca -- "$(cat /etc/kubernetes/pki/ca.crt)"; etcdctl put day monday
etcdctl put /registry/namespaces/kube-system ${clusterUid}`)
    await rotateKey('key1')
  }

  return { prepare, etcdctl, revision, rotateKey, startEtcd, writeManifest }
}
