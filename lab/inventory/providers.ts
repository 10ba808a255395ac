import { join } from 'node:path'
import type { ProviderName } from '../../engine/inventory/provider-fields.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import type { AnySystem } from '../../kube/systems/system.ts'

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

/** Local hosts boot images that the mirror builds; the paths are known before the files exist. */
async function localProvider(context: ProviderContext): Promise<Provider> {
  const [{ localProvider: make }, { folderOf }, { kernel }, { flavourOf, hostImageOf }] = await Promise.all([
    import('../../providers/local/provider.ts'),
    import('../../mirror/step-key.ts'),
    import('../../mirror/kernel.ts'),
    import('../../mirror/host-image.ts'),
  ])
  const { lab, cacheFolder } = context
  // The folder is a hash over the image's recipe, which takes some milliseconds.
  const images = await Promise.all(
    [...new Set(lab.hosts.map(host => hostImageOf(lab, host)))].map(async step => {
      const path = join(await folderOf(cacheFolder, step), 'image.ext4')
      const hosts = lab.hosts.filter(host => hostImageOf(lab, host) === step)
      return hosts.map(host => [host.name, { path, flavour: flavourOf(lab, host) }] as const)
    }),
  )
  const bootFiles = {
    // The Linux version may depend on the build.
    kernel: async () => join(await folderOf(cacheFolder, kernel), 'linux'),
    images: new Map(images.flat()),
  }
  return make(context, bootFiles, {
    // The whole lab depends on the API server, and etcd loses its leadership if it is late.
    highPriorityGroups: ['control-plane', 'etcd'],
    ports: publishedPorts,
    async listBuildPackages() {
      if (lab.mirror) return []
      const [{ listMissingPackages }, { mirrorSteps }] = await Promise.all([
        import('../../mirror/build-mirror.ts'),
        import('../../mirror/steps.ts'),
      ])
      const steps = [
        ...(lab.source === 'mirror' ? mirrorSteps : [kernel]),
        ...lab.hosts.map(host => hostImageOf(lab, host)),
      ]
      return listMissingPackages(cacheFolder, steps, lab.source === 'mirror' ? ['buildah'] : [])
    },
  })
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
