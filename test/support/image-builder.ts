import { failureOf } from '../../engine/play/ending/stop.ts'
import { findBuilder } from '../../kube/images/build.ts'
import { installBuilder } from '../../lab/steps/sources/image-builder.ts'
import { say } from './log.ts'

/** Installs an image builder if this machine has none, as `up` does for local hosts. Needs root. */
export async function needImageBuilder(): Promise<void> {
  const missing = await findBuilder().then(
    () => undefined,
    error => failureOf(error),
  )
  if (missing?.code === 'no-image-builder') await installBuilder(event => event.type === 'progress' && say(event.task))
}
