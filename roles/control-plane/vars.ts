import type { Resolved, RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import { isHighlyAvailable } from '../../kube/api/cluster.ts'
import { etcdGroup } from '../../kube/control-plane/etcd.ts'
import { surveyOf } from '../../kube/control-plane/survey.ts'
import { type DesiredSettings, encryptionFlag, type Flags } from '../../kube/kubeadm/config.ts'
import { identityProvider, keyName } from '../../kube/kubeadm/encryption-config.ts'
import { installedVersion, interimEtcdVersion } from '../../kube/upgrade/plan.ts'
import { addons } from '../addons/role.ts'
import { nodeSettingsOf } from '../kubelet/role.ts'

export const name = 'control-plane'

export const vars = {
  /** Additional names and addresses of the API, for users with their own kubeconfig. */
  certSANs: [] as readonly string[],
  /** kubeadm checks that may fail, by kubeadm's names: `NumCPU`, `Mem`. */
  ignorePreflightErrors: [] as readonly string[],
  /** Flags without their dashes: `event-ttl: 2h`. */
  apiServerFlags: {} as Flags,
  controllerManagerFlags: {} as Flags,
  schedulerFlags: {} as Flags,
  etcdFlags: {} as Flags,
  /** Folders of the host that the API server's flags name. */
  apiServerMounts: [] as readonly string[],
  /** Whether Secrets are encrypted in etcd. By default they are in a new lab, and stay as they are in an existing one. */
  encryptSecrets: null as boolean | null,
  /** Generation of the encryption key: raise it to rotate the key. */
  encryptionKey: 1,
}

export type Vars = Resolved<typeof vars>

/** The key that all Secrets should be stored with; undefined if we do not manage an EncryptionConfiguration. */
export function encryptionKeyOf(
  { encryptSecrets, encryptionKey, apiServerFlags }: Vars,
  view: Pick<RoleView, 'lab'>,
): string | undefined {
  const { isNew, encrypts, keys } = surveyOf(view)
  if (encryptionFlag in apiServerFlags) return undefined
  const hasKey = keys.flat().some(key => key !== identityProvider)
  if (encryptSecrets ?? (isNew || hasKey)) return keyName(encryptionKey)
  return encrypts ? identityProvider : undefined
}

/** Until a control plane is upgraded, its static pods keep the version of its installed kubeadm. */
export function settingsOf(
  given: Vars,
  view: RoleView,
  version = installedVersion(view, view.host, 'kubeadm'),
): DesiredSettings {
  const hasSeveralControlPlanes = isHighlyAvailable(view.lab)
  const key = encryptionKeyOf(given, view)
  return {
    ...nodeSettingsOf(view, version),
    etcdVersion: interimEtcdVersion(view, version),
    // kubeadm adds the host's name anyway, and several hosts must agree on the list.
    certSANs: [...(hasSeveralControlPlanes ? [] : [view.host]), 'localhost', '127.0.0.1', ...given.certSANs],
    ignorePreflightErrors: given.ignorePreflightErrors,
    isHighlyAvailable: hasSeveralControlPlanes,
    etcdServers:
      surveyOf(view).etcd && Late.all('addresses of etcd', view.lab.hostsOf(etcdGroup).map(view.lab.addressOf)),
    flags: {
      apiServer: given.apiServerFlags,
      controllerManager: given.controllerManagerFlags,
      scheduler: given.schedulerFlags,
      etcd: given.etcdFlags,
    },
    apiServerMounts: given.apiServerMounts,
    // Existing Secrets must stay readable until they are rewritten.
    encryption: key && (surveyOf(view).isNew ? key : identityProvider),
    proxyMode: view.varsOf(addons).proxyMode,
  }
}
