// The packages and images of a Kubernetes version other than the default. Only a lab that pins one builds them.
import { componentVersionsOf, corednsImage, etcdImage, mirroredPatches, versions } from '../kube/versions.ts'
import { apt, aptWith } from './apt.ts'
import { corednsProgramOf, etcdProgramsOf, kubernetesPrograms, kubernetesProgramsOf } from './go-modules.ts'
import { imagePrograms, registryProgram } from './image-programs.ts'
import { corednsImageFrom, etcdImageFrom, kubernetesImagesFrom, pushImages, registry } from './registry.ts'
import type { MirrorStep } from './step.ts'

/** The steps behind a lab's apt server and registry, and the programs in them that the default mirror lacks. */
interface ServedSteps {
  readonly programs: readonly MirrorStep[]
  readonly apt: MirrorStep
  readonly registry: MirrorStep
}

/** The apt repository and the registry both contain the default version too. */
function stepsOf(version: string): ServedSteps {
  const suffix = version.replaceAll('.', '-')
  const { etcd, etcdBefore = etcd, coredns } = componentVersionsOf(version)
  const nonDefaultSteps = (
    product: 'etcd' | 'coredns',
    wanted: readonly string[],
    stepOf: (version: string) => MirrorStep,
  ) => [...new Set(wanted)].filter(one => one !== versions[product].version).map(one => [one, stepOf(one)] as const)
  const kubernetes = kubernetesProgramsOf(version)
  const etcds = nonDefaultSteps('etcd', [etcdBefore, etcd], etcdProgramsOf)
  const corednsSteps = nonDefaultSteps('coredns', [coredns], corednsProgramOf)
  const programs = [kubernetes, ...[...etcds, ...corednsSteps].map(([, step]) => step)]
  const programsByVersion = new Map([
    [versions.kubernetes.version, kubernetesPrograms],
    [version, kubernetes],
  ])
  return {
    programs,
    apt: aptWith(`apt-${suffix}`, programsByVersion),
    registry: {
      name: `registry-${suffix}`,
      summary: `The registry, with the images of Kubernetes ${version} too`,
      needs: [registry, registryProgram, imagePrograms, ...programs],
      debianPackages: [],
      coldSeconds: 30,
      inputs: async () => ['revision 1'],
      async build(work) {
        // A registry never changes a file, so both stores can share files through hard links.
        await work.run('cp', ['--archive', '--link', `${work.outputOf(registry)}/.`, work.out])
        await pushImages(work, [
          ...kubernetesImagesFrom(work, version, kubernetes),
          ...etcds.map(([one, step]) => etcdImageFrom(etcdImage(one), work.outputOf(step))),
          ...corednsSteps.map(([one, step]) => corednsImageFrom(corednsImage(one), work.outputOf(step))),
        ])
      },
    },
  }
}

const byVersion: ReadonlyMap<string, ServedSteps> = new Map(
  mirroredPatches.filter(patch => patch !== versions.kubernetes.version).map(patch => [patch, stepsOf(patch)]),
)

export const servedSteps = (version = ''): ServedSteps => byVersion.get(version) ?? { programs: [], apt, registry }

/** The steps that a version needs beyond those of the default mirror. */
export function extraStepsForVersion(version: string): readonly MirrorStep[] {
  const served = byVersion.get(version)
  return served ? [...served.programs, served.apt, served.registry] : []
}
