import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { imageContext } from '../../kube/images/context.ts'
import { releasedBuildOf } from '../../kube/images/released.ts'
import { addOnOf, addOns } from './add-ons.ts'
import { checkPrograms } from './unpack.ts'

test.each(addOns)('$name stands in only for the unedited image for amd64', addOn => {
  const image = imageContext(addOn.image, 'linux/amd64')
  const released = releasedBuildOf(image)
  assert(released, `kube/images/released.ts needs the tag ${image.tag}`)
  expect(addOnOf(released)).toBe(addOn)
  expect(releasedBuildOf({ ...image, tag: 'edited' })).toBeUndefined()
  expect(releasedBuildOf(imageContext(addOn.image, 'linux/arm64'))).toBeUndefined()
})

test('takes the flags from the manifests, from the first to the last', () => {
  expect(addOns.map(({ release }) => release.readFlags?.() ?? []).map(flags => [flags[0], flags.at(-1)])).toEqual([
    ['--entrypoints.http.address=:1', '--global.sendanonymoususage=false'],
    ['--secure-port=10250', '--metric-resolution=15s'],
    ['-pod-name=$(POD)', '-disable-cert-rotation'],
    ['-node-name=$(NODE)', '-ml-secret-key-path=/speakers'],
  ])
})

describe('a real Traefik', () => {
  suiteNeeds('traefik')
  const folder = useEmptyFolder()

  test("passes the trial with the lab's flags, and fails it with an unknown one", async () => {
    const program = execFileSync('sh', ['-c', 'command -v traefik'], { encoding: 'utf8' }).trim()
    const [version = ''] = /[\d.]+/.exec(execFileSync(program, ['version'], { encoding: 'utf8' })) ?? []
    writeProgram(folder, 'traefik', sh`exec ${program} "$@"`)
    assert(addOns[0])
    const [release, { signal }] = [{ ...addOns[0].release, version }, new AbortController()]
    await checkPrograms(release, folder, signal)
    await expect(checkPrograms({ ...release, readFlags: () => ['--gone=1'] }, folder, signal)).rejects.toThrow(
      /refuses the lab's flags: .*field not found, node: gone/,
    )
  })
})
