/** Runs the real program of images/service-lb for its pod. */
import { join } from 'node:path'
import { compileGo } from '../../../kube/images/go-program.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { project } from '../run-playbook.ts'
import type { RunPod } from './kubelet.ts'
import { startAsPod } from './provisioner.ts'

const name = 'service-lb'
const cache = join(project, 'node_modules/.cache/andamio')

export const buildServiceLb = (): Promise<void> =>
  compileGo(
    { name, folder: join(project, 'images', name), platform: `linux/${process.arch.replace('x64', 'amd64')}` },
    cache,
  )

export const runServiceLb: RunPod = async (pod, connection) =>
  pod.metadata.labels?.app === name
    ? startAsPod(pod, connection, join(cache, name), stringsAt(pod, 'spec.containers.args'))
    : undefined
