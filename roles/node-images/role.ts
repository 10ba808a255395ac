import { defineRole } from '../../engine/play/roles/role.ts'
import { imagesPulled } from '../../kube/kubeadm/images-pulled.ts'
import { clusterImages, kubernetesImage } from '../../kube/source.ts'

export const nodeImages = defineRole({
  name: 'node-images',
  summary: 'Pulls the images that every node runs.',
  vars: {},
  resources(_, view) {
    const { pause, flannelCniPlugin, flannel } = clusterImages(view)
    return [imagesPulled('of every node', [pause, kubernetesImage(view, 'proxy'), flannelCniPlugin, flannel])]
  },
})
