import { stringify } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import { isDueForRenewal, parseCertificate } from '../../engine/pki/renewal.ts'
import type { Late } from '../../engine/resource/late.ts'
import { type Answer, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { parseAdminConf } from '../api/cluster.ts'
import { compareFields, compareYaml, type Difference } from '../kubeadm/compare.ts'
import {
  type DesiredSettings,
  type NodePaths,
  type NodeSettings,
  nodePaths,
  patchesScript,
  resolveSettings,
} from '../kubeadm/config.ts'
import { dryRunRecordPath, KubeadmDryRun } from '../kubeadm/render.ts'
import {
  expectPresent,
  type Files,
  filesScript,
  isRunning,
  type NodesWriter,
  nodesProbe,
  parseFiles,
  runningScript,
} from '../nodes/target.ts'
import { compareServer, renewalChange } from './certificates.ts'

interface Kubelet {
  readonly settings: DesiredSettings
  /** The API server that it uses: `10.0.0.10:6443`. */
  readonly server: Late<string>
  /** The cluster's CA. Absent if the host is not a node yet, or is about to join again. */
  readonly ca: Answer<string>
  /** A control plane, which can sign a client certificate. */
  readonly signer: string | undefined
  readonly isControlPlane: boolean
}

type State = { readonly changes: readonly Difference[]; readonly isRecorded: boolean }

const flagsFile = 'kubeadm-flags.env'
const clientCertificate = 'pki/kubelet-client-current.pem'
const servingCertificate = 'pki/kubelet.crt'

/**
 * The kubelet's configuration, flags, kubeconfig and certificates, as kubeadm writes them for the inventory. A host that
 * has not joined has none to compare: its join writes them.
 */
export function kubeletSettings(desired: Kubelet, paths = nodePaths()): Resource<State, NodesWriter> {
  const { host } = desired.settings
  const settings = resolveSettings(desired.settings)
  let rendering: KubeadmDryRun | undefined
  const render = (): KubeadmDryRun => (rendering ??= new KubeadmDryRun('kubelet', settings.now(), paths))
  return {
    kind: 'kubelet-settings',
    id: host,
    probe: nodesProbe(async nodes => {
      const output = await nodes.read(host, kubeletScript(paths))
      if (output.is !== 'present') return output
      const files = parseFiles(output.state)
      const isRecorded = settings.value !== undefined && render().isRecorded(files)
      if (files.has(paths.kubeletConf) && desired.ca.is === 'unknown') return desired.ca
      if (!isClusterMember(desired, files, paths)) return present({ changes: [], isRecorded })
      if (!settings.value || !desired.server.value) return unknown(`until ${settings.what} are known`)
      const rendered = await render().read(nodes, files)
      if (rendered.is !== 'present') return rendered
      return present({ changes: compareKubelet(files, rendered.state, desired, paths), isRecorded })
    }),
    diff: current => (current.is === 'present' ? current.state.changes : []),
    async apply(nodes, current) {
      const on = await nodes.shell(host)
      const differs = (file: string) =>
        current.is === 'present' && current.state.changes.some(({ attribute }) => attribute.startsWith(file))
      const files = new Map(
        [...(await render().files(nodes))].map(([name, text]) => [`${paths.kubelet}/${name}`, text]),
      )
      files.set(paths.kubeletConf, kubeconfigOf(desired, paths))
      const stdin = differs(clientCertificate) ? await issueClientCert(nodes, desired, paths) : ''
      const script = restartScript(files, settings.now(), differs(servingCertificate), paths)
      await nodes.runSerially(host, async () => {
        await on.run(script, { what: 'restart the kubelet', stdin, timeoutSeconds: 420 }).catch(error => {
          throw explain(error, host)
        })
      })
      await render().record(nodes, on)
    },
    async adopt(writer, current) {
      if (current.is === 'present' && current.state.isRecorded) return
      const nodes = await writer()
      await render().record(nodes, await nodes.shell(host))
    },
  }
}

/** Prints files as `filesScript` does, and no private key. */
export const kubeletScript = (paths: NodePaths): string => sh`
${raw(filesScript([paths.kubeletConfig, ...[flagsFile, servingCertificate].map(name => `${paths.kubelet}/${name}`), paths.ca, dryRunRecordPath('kubelet', paths)]))}
${raw(filesScript([paths.kubeletConf], '^ *(server|client-certificate): '))}
sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/s/^/client:/p' ${paths.kubelet}/${clientCertificate} 2>/dev/null
if [ -e ${paths.manifests}/kube-apiserver.yaml ]; then echo 'is:control plane'; fi
${raw(runningScript(['kubelet']))}`

/** A worker that has lost its kubeconfig, or that was a control plane until now, joins again. */
function isClusterMember({ ca, isControlPlane }: Kubelet, files: Files, paths: NodePaths): boolean {
  if (ca.is !== 'present') return false
  if (isControlPlane) return true
  const trusted = parseCertificate(files.get(paths.ca) ?? '')?.fingerprint256
  return files.has(paths.kubeletConf) && !files.has('is') && trusted === parseCertificate(ca.state)?.fingerprint256
}

export function compareKubelet(
  files: Files,
  rendered: Files,
  desired: Kubelet,
  paths: NodePaths,
  now = new Date(),
): readonly Difference[] {
  const flagsOf = (text = ''): readonly string[] => text.match(/--[^\s"]+/g) ?? []
  const serving = parseCertificate(files.get(`${paths.kubelet}/${servingCertificate}`) ?? '')
  const client = parseCertificate(files.get('client') ?? '')
  return [
    ...compareYaml('config.yaml', files.get(paths.kubeletConfig), rendered.get('config.yaml') ?? ''),
    ...compareFields(flagsFile, flagsOf(files.get(`${paths.kubelet}/${flagsFile}`)), flagsOf(rendered.get(flagsFile))),
    ...compareServer('kubelet.conf', files.get(paths.kubeletConf), desired.server.now()),
    // The kubelet cannot rotate an expired client certificate, and never rotates its serving certificate.
    ...(client ? [] : [{ attribute: clientCertificate, before: null, after: 'issued' }]),
    ...(client && new Date(client.validTo) < now ? [renewalChange(clientCertificate, client)] : []),
    ...(serving && isDueForRenewal(serving, now) ? [renewalChange(servingCertificate, serving)] : []),
    // On a worker, the join reports this.
    ...(desired.isControlPlane && !isRunning(files, 'kubelet')
      ? [{ attribute: 'kubelet running', before: false, after: true }]
      : []),
  ]
}

function kubeconfigOf({ settings: { lab, host }, server, ca }: Kubelet, { kubelet }: NodePaths): string {
  const caData = Buffer.from(expectPresent(ca, "The cluster's CA")).toString('base64')
  const [user, pem] = [`system:node:${host}`, `${kubelet}/${clientCertificate}`]
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: lab, cluster: { 'certificate-authority-data': caData, server: `https://${server.now()}` } }],
    contexts: [{ name: lab, context: { cluster: lab, user } }],
    'current-context': lab,
    users: [{ name: user, user: { 'client-certificate': pem, 'client-key': pem } }],
  }
  return stringify(config, { lineWidth: 0, indentSeq: false })
}

/** Returns certificate and key. It needs no API server, which may be waiting for this kubelet. */
async function issueClientCert(
  nodes: NodesWriter,
  { settings, signer = '' }: Kubelet,
  paths: NodePaths,
): Promise<string> {
  const user = `system:node:${settings.host}`
  const script = sh`kubeadm kubeconfig user --config ${paths.initConfig} --org system:nodes --client-name ${user}`
  const { cert, key } = parseAdminConf(
    expectPresent(await nodes.read(signer, script, 120), `A certificate for ${user}`),
  )
  return cert + new Secret(key).reveal()
}

const rolledBack = 'The previous settings are back in place.'

/** Reads a new client certificate from stdin, if there is one. Some settings crash the kubelet after a health check. */
function restartScript(files: Files, settings: NodeSettings, renewsServing: boolean, paths: NodePaths): string {
  const pki = `${paths.kubelet}/pki`
  return sh`trap '' PIPE HUP
${raw(patchesScript(paths, settings.kubelet))}
umask 077; mkdir -p ${pki}
pem=${pki}/kubelet-client-$(date +%Y-%m-%d-%H-%M-%S).pem
cat >"$pem"
if [ -s "$pem" ]; then ln -sf "$pem" ${paths.kubelet}/${clientCertificate}; else rm "$pem"; fi
${raw(renewsServing ? sh`rm -f ${pki}/kubelet.crt ${pki}/kubelet.key` : '')}
put() { rm -f "$1.old"; if [ -e "$1" ]; then cp -p "$1" "$1.old"; fi; printf %s "$2" >"$1.new"; sync "$1.new"; mv -f "$1.new" "$1"; }
${raw([...files].map(([path, text]) => sh`put ${path} ${text}`).join('\n'))}
began=$(date +%s) answers=0
systemctl restart kubelet; sleep 1
while pidof -q kubelet && [ $answers -lt 3 ] && [ "$(date +%s)" -lt $((began + 300)) ]; do
  if kubectl --kubeconfig /dev/null --server http://127.0.0.1:10248 get --raw /healthz >/dev/null 2>&1; then answers=$((answers + 1)); fi
  sleep 1
done
if [ $answers = 3 ] && pidof -q kubelet; then for file in ${[...files.keys()]}; do rm -f "$file.old"; done; exit 0; fi
journalctl -u kubelet --since "@$began" --output cat | grep -E '^[EF][0-9]{4}|^[Ee]rror' | tail -n 3 >&2 || :
for file in ${[...files.keys()]}; do if [ -e "$file.old" ]; then mv -f "$file.old" "$file"; fi; done
systemctl restart kubelet
echo ${rolledBack} >&2; exit 1`
}

function explain(error: unknown, host: string): unknown {
  if (!(error instanceof AndamioError) || !error.failure.stderr?.includes(rolledBack)) return error
  return new AndamioError({
    code: 'setting-rolled-back',
    message: `The kubelet does not start on ${host} with the new settings, which were rolled back`,
    place: host,
    stderr: error.failure.stderr.filter(line => line !== rolledBack),
    next: 'Correct vars.kubelet.config in the inventory, then run again.',
  })
}
