// The work on the archive is beside that of `backup`, which writes it.
import type { Step } from '../../../engine/play/plays/step.ts'
import { hosts } from '../../../engine/play/steps/hosts.ts'
import { checkApps } from '../../apps/deploy/report.ts'
import { whatNow } from '../../steps/access/what-now.ts'
import { storeProtection } from '../../steps/hosts/protect.ts'
import { restore } from '../backup/restore.ts'
import type { LabContext } from '../command.ts'

export async function restoreSteps(
  choice: Parameters<typeof restore>[0],
  { options, deployment, stepsFor }: LabContext,
): Promise<readonly Step[]> {
  const own = restore(choice)
  const first = [own.begin, storeProtection()]
  // What the plays of up would do depends on the objects in the snapshot, which only a running cluster can read.
  if (options.check) return [...first, hosts(), own.beforeControlPlane, own.afterControlPlane]
  // The apps are checked before the first change. At the verdict, a second restore would replace the data again.
  return [deployment.prepare(), ...first, ...(await stepsFor(own)), whatNow(), checkApps({ isRestore: true })]
}
