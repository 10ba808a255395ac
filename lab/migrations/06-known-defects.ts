// The known defects of earlier parts, which `up --update` removes.

import { commandFor } from '../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../engine/play/plays/step.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { systemsOf } from '../../kube/systems/system.ts'
import { hasTlbShootdown, kernel } from '../../mirror/kernel.ts'
import { findPart } from '../../mirror/lab-links.ts'
import type { LabParts } from '../../mirror/lab-parts.ts'
import { mirrorStepsFor } from '../steps/sources/mirror.ts'
import { partsOfRun } from '../steps/sources/parts.ts'

/** Returns a sentence if the defect affects the lab. */
type Defect = (parts: LabParts, run: Run) => string | false

const hasSystem = (run: Run, name: string): boolean =>
  systemsOf(run.view(sharedTarget)).some(({ system }) => system.name === name)

/** Tags of images, for amd64 and arm64. */
const probesUpTo060 = ['85177da6b7b08ca1', '73280b9229f554da']
const probesUpTo070 = [...probesUpTo060, '8cb86875c532fb1b', 'e5abc69121071043']
const probesUpTo090 = [...probesUpTo070, 'a15803e01a4d5bfb', '9862d44b0e43593f']
const provisionersUpTo090 = ['b68d5df39e1018f8', '4024289da92ff136', '3e51512f5da79a1f', '3a06b7b8f0d46b64']
const policyAgentsUpTo0100 = ['97b9e2f308af5991', '6be35362af806e14', '801b683ea1c26b13', '23d8e67556ca3f17']

const runsImage = ({ images }: LabParts, run: Run, system: string, tags: readonly string[]): boolean =>
  Object.values(images).some(({ tag }) => tags.includes(tag)) && hasSystem(run, system)

const defects: readonly Defect[] = [
  ({ parts, release }, run) => {
    const hosts = run.lab.hosts.filter(({ size }) => Number(size.cpus) > 1).map(({ name }) => name)
    if (run.lab.provider !== 'local' || hosts.length === 0) return false
    const folder = parts.kernel && findPart(cacheFolder(), run.stateFolder, parts.kernel)
    // An unrecorded kernel that has left the cache counts as the old one.
    const isFixed = folder ? hasTlbShootdown(folder) : release !== undefined
    if (isFixed || !mirrorStepsFor(run).includes(kernel)) return false
    return `The kernel of ${hosts.join(', ')} can lose writes to memory-mapped files, such as those of a database.`
  },
  // 0.6.0 gave the corrected image the same tags.
  (parts, run) =>
    runsImage(parts, run, 'probe', probesUpTo060) &&
    "If its image was built before 0.6.0, the probe lets its clients fill the storage host's disk.",
  (parts, run) =>
    runsImage(parts, run, 'probe', probesUpTo070) &&
    "The probe accepts any Host header, so a web page could store files in the probe's folder.",
  (parts, run) =>
    runsImage(parts, run, 'probe', probesUpTo090) && 'The probe accepts uploads into its own folder without a token.',
  (parts, run) =>
    runsImage(parts, run, 'volumes', provisionersUpTo090) &&
    'The provisioner creates volumes that only root and user 10001 can write to.',
  (parts, run) =>
    runsImage(parts, run, 'policies', policyAgentsUpTo0100) &&
    'The policy agent drops new connections while it updates its rules.',
  ({ source, versions }, { lab }) =>
    source === 'mirror' &&
    versions.flannel === '0.28.4' &&
    !lab.manualCluster &&
    'Flannel 0.28.4 panics and restarts if its network interface is deleted.',
]

export const remindOfDefects = (): Step =>
  defineStep({
    title: "Name the known defects of the lab's parts",
    async perform(run: Run): Promise<void> {
      const { stored, chosen } = partsOfRun(run)
      const parts = chosen ?? stored
      if (!parts) return
      const source = parts.source === 'upstream' && run.lab.source === 'mirror' ? ['--source', 'upstream'] : []
      const advice = `To update the lab: ${commandFor(run.lab, 'up', ...source, '--update')}`
      const earlier = Object.entries(chosen?.images ?? {})
        .filter(([, { tag, sources }]) => tag !== sources)
        .map(([id]) => id.split(' ')[0])
      const found = defects.flatMap(describe => describe(parts, run) || [])
      const kept =
        earlier.length > 0 ? [`These images are not built from the current sources: ${earlier.join(', ')}.`] : []
      if (found.length > 0)
        run.ending.remind(
          [
            'The lab has parts with known defects:',
            ...found.map(text => `- ${text}`),
            ...kept,
            advice,
            'With --check, that command lists what it builds and restarts.',
          ].join('\n'),
        )
      else if (kept.length > 0) run.emit({ type: 'notice', level: 'info', text: [...kept, advice].join(' ') })
    },
  })
