// Vagrant refuses a VirtualBox that is newer than itself, and then says that there is no hypervisor.
import type { Failure } from '../../engine/report/events.ts'
import { type CallTool, isOlder, readToolOutput } from '../shared/call-tool.ts'
import { vboxManage } from './cloud-box.ts'

/** The first Vagrant that supports each VirtualBox, from Vagrant's changelog. */
const firstVagrant: Readonly<Record<string, string>> = { '7.0': '2.3.2', '7.1': '2.4.2', '7.2': '2.4.9' }

/** `7.2`; undefined without a working VirtualBox. Warnings may come before the version. */
export async function readVirtualBoxSeries(call?: CallTool): Promise<string | undefined> {
  const output = await readToolOutput(vboxManage, { args: ['--version'], limitSeconds: 30 }, call).catch(() => '')
  return /^(\d+\.\d+)\.\d/m.exec(output)?.[1]
}

/**
 * Corrects the advice for a Vagrant that is missing, or that finds no hypervisor, on a machine that has VirtualBox.
 * The versions alone refuse nothing, because distributions patch their Vagrant.
 */
export function adviseForVirtualBox(failure: Failure, series: string, vagrantVersion: string | undefined): Failure {
  const needed = firstVagrant[series]
  const next = `Install ${needed ? `Vagrant ${needed} or newer` : 'the latest Vagrant'} from vagrantup.com, for your VirtualBox ${series}; a distribution's package may be too old. Or use --inventory local.`
  if (vagrantVersion === undefined) return { ...failure, next }
  if (needed && isOlder(vagrantVersion, needed)) {
    const message = `Vagrant ${vagrantVersion} is too old for VirtualBox ${series}`
    return { code: 'tool-too-old', message, place: 'this machine', next }
  }
  return {
    ...failure,
    message: `Vagrant ${vagrantVersion} cannot use VirtualBox ${series}`,
    next: needed ? 'Run `VBoxManage --version`, and follow its warning: often its kernel module is not loaded.' : next,
  }
}
