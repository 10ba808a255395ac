/** Advice on an app's builds: arguments without a value, ports that differ, and outdated copies of a Dockerfile. */

import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { cleanText, peekText } from '../../../engine/state/text-file.ts'
import { areBuildsUntrusted } from '../../../kube/images/store.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { keyFor } from '../../../kube/systems/images.ts'
import type { App } from '../read/app.ts'
import { copyMark, type Dockerfile, readDockerfileOf } from '../read/dockerfile.ts'
import { findUnexposedPorts } from './listening-ports.ts'

export function checkBuildSettings({ builds, documents }: App): readonly string[] {
  const keys = Object.keys(builds)
  const dockerfiles = keys.flatMap(key => {
    const dockerfile = readDockerfileOf(builds[key])
    return dockerfile ? { key, dockerfile } : []
  })
  return [
    ...dockerfiles.flatMap(({ key, dockerfile }) => [
      // An untrusted Dockerfile could name any file on this machine as its original.
      ...(areBuildsUntrusted() ? [] : findOutdatedCopy(dockerfile.build.dockerfile, dockerfile.text)),
      ...findUnexposedPorts(dockerfile, documents, image => keyFor(image, keys) === key),
    ]),
    ...warnOfUnsetArgs(dockerfiles.flatMap(({ key, dockerfile }) => findUnsetArgs(key, dockerfile))),
  ]
}

/** A warning if a Dockerfile that `init` has extended no longer starts with the text of its original. */
export function findOutdatedCopy(dockerfile: string, text: string): readonly string[] {
  const [, copy, path] = new RegExp(`^([^]*)\\n${copyMark}(.+)`).exec(text) ?? []
  const original = path && resolve(dirname(dockerfile), path)
  if (!original || !existsSync(original) || peekText(original).trimEnd() === cleanText(copy ?? '').trimEnd()) return []
  return [
    `${showPath(dockerfile)} is built in place of ${showPath(original)}, and they differ. Make the same edit in both, or delete the comment that names the original`,
  ]
}

/** The `ARG`s without a value that an instruction may need. `RUN` has them in its environment. */
function findUnsetArgs(key: string, { unsetArgs, stages, placeOf }: Dockerfile) {
  return unsetArgs
    .filter(({ name, line }) => {
      const stage = stages.find(({ instructions }) => instructions.some(each => each.line === line))
      const later = stage?.instructions.filter(each => each.line > line) ?? []
      const uses = later.filter(({ text }) => new RegExp(`\\$\\{?${name}\\b`).test(text))
      const isOptional = uses.some(
        use =>
          use.name === 'LABEL' || new RegExp(`\\$\\{${name}:?[-+]|if \\[+ -[nz] "?\\$\\{?${name}\\b`).test(use.text),
      )
      return !isOptional && (uses.length > 0 || later.some(each => each.name === 'RUN'))
    })
    .map(({ name, line }) => ({ key, name, place: placeOf(line) }))
}

function warnOfUnsetArgs([first, ...others]: ReturnType<typeof findUnsetArgs>): readonly string[] {
  if (!first) return []
  const more = [...new Set(others.map(({ name, key }) => (key === first.key ? name : `${name} of ${key}`)))]
  return [
    `${first.place}: ARG ${first.name} has no value${more.length > 0 ? `, nor ${more.length > 1 ? 'have' : 'has'} ${more.join(', ')}` : ''}. Add args: { ${first.name}: VALUE } to the image ${first.key}; "" leaves it empty`,
  ]
}
