import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { command } from '../../engine/resources/command.ts'
import { file } from '../../engine/resources/file.ts'
import { render } from '../../engine/resources/template.ts'
import { sh } from '../../engine/shell/sh.ts'
import { apiAddressOf, apiPort, controlPlaneGroup } from '../../kube/api/cluster.ts'
import { imagesPulled } from '../../kube/kubeadm/images-pulled.ts'
import { manifestsRoot } from '../../kube/manifest/folders.ts'
import { listFolder } from '../../kube/manifest/read/files.ts'
import { podNetworkOf } from '../../kube/nodes/pod-network.ts'
import { clusterImages, desiredVersion, kubernetesImage, sourceOf } from '../../kube/source.ts'
import { minorOf } from '../../kube/versions.ts'
import { orReleased } from '../kubernetes/role.ts'
import { copyEtcdToolsScript, crictlSettings } from './tools.ts'

/** This role's files are written once: later edits by the user are kept. */
export const nodeTools = defineRole({
  name: 'node-tools',
  summary: "Installs what work by hand needs: crictl, etcdctl, etcdutl, kubeadm's images and Flannel's manifest.",
  vars: {},
  resources: (_, view) => [
    crictl(view),
    file({ ...crictlSettings, once: true }),
    etcdTools(clusterImages(view).etcd),
    view.groups.includes(controlPlaneGroup) && [
      imagesPulled('of the control plane', [
        ...(['apiServer', 'controllerManager', 'scheduler'] as const).map(name => kubernetesImage(view, name)),
        clusterImages(view).coredns,
      ]),
      flannelManifest(view),
    ],
  ],
})

function crictl(view: RoleView): AnyResource {
  if (view.lab.source === 'upstream')
    return orReleased(view, aptPackages(['cri-tools']), () => `${minorOf(desiredVersion(view))}.0`)
  let program: Buffer | undefined
  const content = new Late("the mirror's crictl", () => {
    const path = sourceOf(view).value?.crictlPath
    if (path && existsSync(path)) program ??= readFileSync(path)
    return program
  })
  return file({ path: '/usr/local/bin/crictl', content, mode: '0755', once: true })
}

function etcdTools(image: string): readonly AnyResource[] {
  const pulled = imagesPulled('of etcd', [image])
  const run = `${sh`image=${image}`}\n${copyEtcdToolsScript}`
  return [
    pulled,
    command({ id: 'install etcdctl and etcdutl', run, creates: '/usr/local/bin/etcdutl', after: [pulled] }),
  ]
}

function flannelManifest(view: RoleView): AnyResource {
  const texts = listFolder(join(manifestsRoot, 'flannel')).map(({ path }) => readFileSync(path, 'utf8'))
  const content = render(texts.join('---\n'), {
    images: clusterImages(view),
    network: podNetworkOf(view),
    apiAddress: apiAddressOf(view.lab),
    apiPort,
  })
  return file({ path: '/opt/flannel.yaml', content, once: true })
}
