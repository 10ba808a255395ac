import { join } from 'node:path'
import type { InventoryHost } from '../../engine/inventory/lab.ts'
import type { ProviderName } from '../../engine/inventory/provider-fields.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import { present } from '../../engine/resource/resource.ts'
import type { AnySystem } from '../../kube/systems/system.ts'
import type { MirrorStep } from '../../mirror/step.ts'

/** Providers of this version. Other names are refused at their line in the inventory. */
export const providers = [
  'local',
  'static',
  'ec2',
  'vagrant',
  'multipass',
  'docker',
] as const satisfies readonly ProviderName[]

/** Returns the provider that an inventory names. Each is loaded only when needed. */
export async function providerFor(context: ProviderContext, systems?: readonly AnySystem[]): Promise<Provider> {
  if (context.lab.provider === 'local') return localProvider(context)
  if (context.lab.provider === 'ec2') return ec2Provider(context, systems)
  if (context.lab.provider === 'vagrant')
    return (await import('../../providers/vagrant/provider.ts')).vagrantProvider(context)
  if (context.lab.provider === 'multipass')
    return (await import('../../providers/multipass/provider.ts')).multipassProvider(context)
  if (context.lab.provider === 'docker') return dockerProvider(context)
  return (await import('../../providers/static/static.ts')).staticProvider(context)
}

/** The API, for kubectl. */
const publishedPorts = { 'control-plane': [6443] }

/** Local hosts boot parts of the mirror. Which builds the lab uses is known only after the mirror's step. */
async function localProvider(context: ProviderContext): Promise<Provider> {
  const [
    { localProvider: make },
    { partFolder },
    earlier,
    { withImageVersions },
    { kernel },
    { qemuKernel },
    { flavourOf, hostImageOf },
    { findImageCommands, imageSetOf, predictImages },
  ] = await Promise.all([
    import('../../providers/local/provider.ts'),
    import('../../mirror/lab-parts.ts'),
    import('../migrations/02-parts-record.ts'),
    import('../../mirror/image-versions.ts'),
    import('../../mirror/kernel.ts'),
    import('../../mirror/qemu-kernel.ts'),
    import('../../mirror/host-image.ts'),
    import('../../mirror/unpacked-images.ts'),
  ])
  const { lab, cacheFolder, stateFolder } = context
  const folderOf = (step: MirrorStep) => partFolder(cacheFolder, stateFolder, step)
  const setOf = (host: InventoryHost) => (flavourOf(lab, host) === 'lab' ? imageSetOf(host) : undefined)
  const imageOf = (host: InventoryHost) => ({
    flavour: flavourOf(lab, host),
    path: async () => join(await folderOf(hostImageOf(lab, host)), 'image.ext4'),
    async findAdditions() {
      const set = setOf(host)
      return set && findImageCommands(await folderOf(hostImageOf(lab, host)), set)
    },
    setsUpJournal: async () => !earlier.imageLacksJournal(await folderOf(hostImageOf(lab, host))),
  })
  const bootFiles = {
    kernel: async () => join(await folderOf(kernel), 'linux'),
    qemuKernel: () => folderOf(qemuKernel),
    images: new Map(lab.hosts.map(host => [host.name, imageOf(host)])),
  }
  const provider = make(context, bootFiles, {
    // The whole lab depends on the API server, and etcd loses its leadership if it is late.
    highPriorityGroups: ['control-plane', 'etcd'],
    ports: publishedPorts,
    beforeShutdown: async (connection, waiting) =>
      (await import('../../kube/nodes/shutdown.ts')).stopContainers(connection, waiting),
    async listBuildPackages() {
      if (lab.mirror || earlier.hasEarlierParts(cacheFolder, stateFolder)) return []
      const [{ listMissingPackages }, { mirrorSteps }, { findChoice }] = await Promise.all([
        import('../../mirror/build-mirror.ts'),
        import('../../mirror/steps.ts'),
        import('../../providers/local/hypervisor.ts'),
      ])
      const { name, by } = findChoice(context)
      // A new lab gets the compiler too: its trial boot may fail, and the user is asked for sudo only once.
      const kernelToBuild = name === 'qemu' && by !== 'machine' ? qemuKernel : kernel
      const steps = [
        kernelToBuild,
        ...(lab.source === 'mirror' ? mirrorSteps.filter(step => step !== kernel) : []),
        ...lab.hosts.map(host => hostImageOf(lab, host)),
      ]
      return listMissingPackages(cacheFolder, steps, lab.source === 'mirror' ? ['buildah'] : [])
    },
  })
  return {
    ...provider,
    pristine(name, kind, id) {
      const host = kind === 'images-pulled' ? lab.hosts.find(one => one.name === name) : undefined
      const set = host && setOf(host)
      if (host && set) return present(predictImages(context, hostImageOf(lab, host), set))
      return withImageVersions(stateFolder, provider.pristine(name, kind, id))
    },
  }
}

async function dockerProvider(context: ProviderContext): Promise<Provider> {
  const { dockerProvider: make } = await import('../../providers/docker/provider.ts')
  return make(context, { ports: publishedPorts, exports: ['storage'], proxied: ['containerd'] })
}

async function ec2Provider(context: ProviderContext, systems?: readonly AnySystem[]): Promise<Provider> {
  const [{ ec2Provider: make }, { labPorts, systemsInInventory }] = await Promise.all([
    import('../../providers/ec2/provider.ts'),
    import('./lab-ports.ts'),
  ])
  const { lab } = context
  const [unsupported] = systemsInInventory(lab, systems).flatMap(({ use }) => use.unsupportedOn?.ec2 ?? [])
  return make(context, {
    table: labPorts(lab, systems),
    keepsData: ['storage'],
    dataOn: {
      [lab.groups.get('etcd')?.length ? 'etcd' : 'control-plane']:
        "etcd, with all of the cluster's objects and Secrets",
      cluster: 'the volumes of the class local, such as those of databases',
    },
    spread: ['control-plane', 'etcd'],
    unsupported: unsupported && { ...unsupported, place: lab.file },
  })
}
