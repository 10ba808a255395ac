import type { Step } from '../../../engine/play/plays/step.ts'
import { stopHosts } from '../../../engine/play/steps/hosts.ts'
import { pauseForward } from '../../daemons/background-forward.ts'
import { updateTerminals } from '../../steps/access/terminals.ts'
import { noSupply } from '../../steps/sources/supply.ts'
import { askToStopNodes } from '../../steps/storage/pod-data.ts'

export const stopSteps = ({ cutsPower }: { readonly cutsPower: boolean }): readonly Step[] => [
  askToStopNodes({ cutsPower }),
  pauseForward(),
  // Nodes unmount their shared volumes as they shut down, so the NFS server must outlive them.
  stopHosts({ last: 'storage', cutsPower }),
  updateTerminals(),
  noSupply(),
]
