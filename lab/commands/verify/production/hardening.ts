import type { Json } from '../../../../engine/report/events.ts'
import { type Component, encryptionFlag, type Flags, nodePaths } from '../../../../kube/kubeadm/config.ts'
import { identityProvider } from '../../../../kube/kubeadm/encryption-config.ts'
import { stringsAt, valuesAt } from '../../../../kube/manifest/references.ts'
import {
  evaluateEach,
  type InventoryValues,
  mergeValues,
  type Requirement,
  staticPodsOf,
  type Verdict,
} from './requirement.ts'
import type { ClusterState } from './state.ts'

/** A predicate per flag or field. It receives undefined for an unset value. */
type Predicates<T> = Readonly<Record<string, (value: T | undefined) => boolean>>

/** Checks named values, and reports the failing ones, or all if none fails. */
function evaluateValues<T>(predicates: Predicates<T>, read: (name: string) => T | undefined, prefix = ''): Verdict {
  const names = Object.keys(predicates)
  const failing = names.filter(name => !predicates[name]?.(read(name)))
  const show = (name: string) => (read(name) === undefined ? `no ${prefix}${name}` : `${prefix}${name}=${read(name)}`)
  return { isMet: failing.length === 0, saw: (failing.length > 0 ? failing : names).map(show).join(', ') }
}

/** If a flag is given twice, the last value wins. */
function flagsOf(state: ClusterState, component: Component): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const parse = (arg: string): [string, string] => {
    const [, name = '', value = 'true'] = /^--([^=]+)(?:=(.*))?$/.exec(arg) ?? []
    return [name, value]
  }
  return new Map(
    staticPodsOf(state, component).map(pod => [
      pod.spec.nodeName ?? pod.metadata.name,
      new Map(stringsAt(pod, 'spec.containers.command', 'spec.containers.args').map(parse)),
    ]),
  )
}

const evaluateFlags = (component: Component, predicates: Predicates<string>) => (state: ClusterState) =>
  evaluateEach(flagsOf(state, component), flags => evaluateValues(predicates, name => flags.get(name), '--'))

/** `/configz` leaves out fields that are false or 0. */
const evaluateKubelets = (predicates: Predicates<Json>) => (state: ClusterState) =>
  evaluateEach(state.kubelets, config => evaluateValues(predicates, path => valuesAt(config, path)[0]))

const isSet = (value: string | undefined): boolean => Boolean(value)
const isTrue = (value: Json | undefined): boolean => value === true
const atLeast = (least: number) => (value: Json | undefined) => Number(value) >= least

/** Parses a Go duration such as `4h0m0s`. */
const secondsOf = (duration: Json | undefined): number =>
  [...String(duration).matchAll(/([\d.]+)([hms])/g)].reduce(
    (sum, [, count, unit = '']) => sum + Number(count) * 60 ** 'smh'.indexOf(unit),
    0,
  )

const controlPlaneVars = (vars: InventoryValues): InventoryValues => ({ vars: { 'control-plane': vars } })
const kubeletConfig = (config: InventoryValues): InventoryValues => ({ vars: { kubelet: { config } } })
const withRole = (role: string): InventoryValues => ({ roles: [{ role, on: 'cluster', stage: 'before-cluster' }] })

/** Where playbooks/hardening writes its files. */
const roleFolder = '/etc/kube-apiserver'
const logFolder = '/var/log/kubernetes'
const admissionFlag = 'admission-control-config-file'

const flagsWithFiles = (role: string, apiServerFlags: Flags): InventoryValues => ({
  ...withRole(role),
  ...controlPlaneVars({ apiServerFlags, apiServerMounts: [roleFolder] }),
})

const apiServerFlag = (state: ClusterState, name: string): string | undefined =>
  [...flagsOf(state, 'kube-apiserver').values()][0]?.get(name)

const noProfiling = (id: string, component: Component, variable: string): Requirement => ({
  id: `CIS-profiling-${id}`,
  title: `${component} has profiling disabled`,
  evaluate: evaluateFlags(component, { profiling: value => value === 'false' }),
  fix: () => controlPlaneVars({ [variable]: { profiling: false } }),
})

const kubeletRequirement = (
  id: string,
  title: string,
  predicates: Predicates<Json>,
  config: InventoryValues,
): Requirement => ({
  id: `CIS-${id}`,
  title,
  evaluate: evaluateKubelets(predicates),
  fix: () => kubeletConfig(config),
})

const plugins = ['NodeRestriction', 'AlwaysPullImages', 'EventRateLimit']

/** The points of the CIS Kubernetes Benchmark that kubeadm's defaults miss, plus other common hardening. */
export const hardening: readonly Requirement[] = [
  noProfiling('api', 'kube-apiserver', 'apiServerFlags'),
  noProfiling('kcm', 'kube-controller-manager', 'controllerManagerFlags'),
  noProfiling('sched', 'kube-scheduler', 'schedulerFlags'),
  {
    id: 'CIS-encryption',
    title: 'Secrets are encrypted in etcd',
    evaluate(state) {
      const flags = evaluateFlags('kube-apiserver', { [encryptionFlag]: isSet })(state)
      if (!flags.isMet) return flags
      if (apiServerFlag(state, encryptionFlag) !== nodePaths().encryption)
        return { isMet: true, saw: `${flags.saw}; the providers in your own file were not read` }
      return evaluateEach(state.controlPlanes, ({ encryptionKey = identityProvider }) =>
        encryptionKey === identityProvider
          ? { isMet: false, saw: 'the first provider is identity' }
          : { isMet: true, saw: `secretbox with ${encryptionKey}` },
      )
    },
    fix: () => controlPlaneVars({ encryptSecrets: true }),
  },
  {
    id: 'CIS-audit',
    title: 'Requests to the API are audited',
    // Without a policy, the log stays empty.
    evaluate: evaluateFlags('kube-apiserver', {
      'audit-policy-file': isSet,
      'audit-log-path': isSet,
      'audit-log-maxage': atLeast(30),
      'audit-log-maxbackup': atLeast(10),
      'audit-log-maxsize': atLeast(100),
    }),
    fix: ({ role }) =>
      mergeValues([
        flagsWithFiles(role, {
          'audit-policy-file': `${roleFolder}/audit-policy.json`,
          'audit-log-path': `${logFolder}/audit.log`,
          'audit-log-maxage': 30,
          'audit-log-maxbackup': 10,
          'audit-log-maxsize': 100,
        }),
        controlPlaneVars({ apiServerMounts: [logFolder] }),
      ]),
  },
  {
    id: 'CIS-admission',
    title: `Admission has ${plugins.join(', ')}`,
    evaluate: evaluateFlags('kube-apiserver', {
      'enable-admission-plugins': (value = '') => plugins.every(plugin => value.split(',').includes(plugin)),
    }),
    fix({ role }, state) {
      const enabled = apiServerFlag(state, 'enable-admission-plugins')?.split(',') ?? []
      return flagsWithFiles(role, {
        'enable-admission-plugins': [...new Set([...enabled, ...plugins])].join(','),
        [admissionFlag]: apiServerFlag(state, admissionFlag) ?? `${roleFolder}/admission.json`,
      })
    },
    caution: 'A container then starts only while its registry answers.',
  },
  {
    id: 'CIS-pod-security',
    title: 'The default Pod Security level is restricted',
    evaluate: ({ restrictsPods }) => ({
      isMet: restrictsPods,
      saw: `a namespace without labels ${restrictsPods ? 'refuses' : 'admits'} a pod that may run as root`,
    }),
    fix({ role }, { pods }) {
      // Exempts the namespaces in use, and those that the other fixes add, so that `up` can finish.
      const inUse = pods.flatMap(({ metadata }) => metadata.namespace ?? [])
      const exemptNamespaces = [...new Set([...inUse, 'kube-system', 'ingress', 'monitoring'])].sort()
      return mergeValues([
        flagsWithFiles(role, { [admissionFlag]: `${roleFolder}/admission-restricted.json` }),
        { vars: { hardening: { exemptNamespaces } } },
      ])
    },
    caution:
      'Namespaces that are not exempt then refuse unrestricted pods, including the test pods of verify. ' +
      'This admission file includes the settings of CIS-admission.',
  },
  {
    id: 'CIS-kubelet-tls',
    title: "The API server verifies the kubelets' certificates",
    evaluate(state) {
      const flags = evaluateFlags('kube-apiserver', { 'kubelet-certificate-authority': isSet })(state)
      if (!flags.isMet) return flags
      const kubelets = evaluateKubelets({ serverTLSBootstrap: isTrue })(state)
      const next = 'Approve pending CSRs (kubectl get csr), or find the cause with status.'
      return kubelets.next ? { ...kubelets, next } : kubelets
    },
    fix: () =>
      mergeValues([
        controlPlaneVars({ apiServerFlags: { 'kubelet-certificate-authority': nodePaths().ca } }),
        kubeletConfig({ serverTLSBootstrap: true }),
      ]),
    caution: "Logs, exec and metrics then fail until you approve each node's CSR: kubectl certificate approve.",
  },
  kubeletRequirement(
    'kubelet-auth',
    'Kubelets authenticate and authorize requests',
    { 'authentication.anonymous.enabled': value => value === false, 'authorization.mode': mode => mode === 'Webhook' },
    { authentication: { anonymous: { enabled: false } }, authorization: { mode: 'Webhook' } },
  ),
  kubeletRequirement(
    'read-only-port',
    'Kubelets have no read-only port',
    { readOnlyPort: port => !port },
    { readOnlyPort: 0 },
  ),
  kubeletRequirement(
    'kubelet-rotation',
    'Kubelets rotate their client certificates',
    { rotateCertificates: isTrue },
    { rotateCertificates: true },
  ),
  kubeletRequirement(
    'tls-version',
    'Kubelets require TLS 1.2',
    // Not set means 1.2.
    { tlsMinVersion: (version = 'VersionTLS12') => version === 'VersionTLS12' || version === 'VersionTLS13' },
    { tlsMinVersion: 'VersionTLS12' },
  ),
  kubeletRequirement(
    'idle-streams',
    'Kubelets close idle streams within 5 minutes',
    { streamingConnectionIdleTimeout: timeout => secondsOf(timeout) > 0 && secondsOf(timeout) <= 300 },
    { streamingConnectionIdleTimeout: '5m' },
  ),
  kubeletRequirement(
    'event-rate',
    'Kubelets record at least 5 events a second',
    // 0 is no limit.
    { eventRecordQPS: rate => !rate || atLeast(5)(rate) },
    { eventRecordQPS: 50 },
  ),
  kubeletRequirement(
    'seccomp',
    "Pods get the runtime's seccomp profile",
    { seccompDefault: isTrue },
    { seccompDefault: true },
  ),
  kubeletRequirement('pids', 'Pods have a PID limit', { podPidsLimit: atLeast(1) }, { podPidsLimit: 4096 }),
  {
    id: 'CIS-kernel-defaults',
    title: 'Kubelets do not change kernel settings',
    evaluate: evaluateKubelets({ protectKernelDefaults: isTrue }),
    fix: ({ role }) => ({ ...withRole(role), ...kubeletConfig({ protectKernelDefaults: true }) }),
  },
]
