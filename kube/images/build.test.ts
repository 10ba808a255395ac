import { join } from 'node:path'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { write, writeProgram } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { builders, findBuilder, withBuiltImage } from './build.ts'
import { buildContext } from './context.ts'
import { ImageCache } from './image-cache.ts'
import { useFakePrograms } from './testing/fake-programs.ts'

const program = useFakePrograms()

test('skips a Docker client without a daemon', async () => {
  program(
    'docker',
    'echo "Cannot connect to the Docker daemon at unix:///var/run/docker.sock. Is the docker daemon running?" >&2; exit 1',
  )
  program('buildah', 'exit 0')
  expect((await findBuilder()).program).toBe('buildah')
})

test('prefers Docker if its daemon answers and is new enough', async () => {
  program('docker', 'echo 27.1.2')
  program('podman', 'exit 0')
  expect((await findBuilder()).program).toBe('docker')
  program('docker', 'echo 24.0.9')
  expect((await findBuilder()).program).toBe('podman')
})

test('if none works, the error has the reason for each', async () => {
  program(
    'docker',
    'echo "Cannot connect to the Docker daemon at unix:///var/run/docker.sock. Is the docker daemon running?" >&2; exit 1',
  )
  program('podman', 'echo "newuidmap: not permitted" >&2; exit 125')
  await expect(findBuilder()).rejects.toMatchObject({
    failure: {
      code: 'no-image-builder',
      cause: expect.stringMatching(/docker: Cannot connect.*podman: newuidmap.*buildah: .*ENOENT/),
    },
  })
})

const bin = useEmptyFolder()
beforeEach(() => void vi.stubEnv('PATH', `${bin}:${process.env.PATH}`))

describe.each(['docker', 'podman'] as const)('%s', program => {
  test('reports that it cannot save an image, not that its tag remains', async () => {
    const lines = ['build) ;;', "save) echo 'no space left' >&2; exit 1 ;;", "image) echo 'in use' >&2; exit 1 ;;"]
    writeProgram(bin, program, `case $1 in\n${lines.join('\n')}\n*) exit 99 ;;\nesac`)
    const builder = builders.find(one => one.program === program)
    const order = {
      name: 'probe',
      tag: '1',
      platform: 'linux/amd64',
      context: bin,
      dockerfile: join(bin, 'Dockerfile'),
      scratch: bin,
      into: join(bin, 'oci'),
    }
    await expect(builder?.build(order)).rejects.toMatchObject({
      failure: { message: `${program} save failed with status 1`, stderr: ['no space left'] },
    })
  })
})

test('a failed build shows the output of its command', async () => {
  // Recorded from buildah 1.28.2, with a RUN that ends with 3. With --quiet the part on stdout is missing.
  const recorded = `case "$*" in (*--quiet*) ;; (*) printf 'STEP 3/3: RUN make it\\nwhy it failed\\n' ;; esac
printf 'subprocess exited with status 3\\nError: building at STEP "RUN make it": exit status 3\\n' >&2; exit 3`
  const order = {
    name: 'own',
    tag: '1',
    platform: 'linux/amd64',
    dockerfile: join(bin, 'Dockerfile'),
    context: bin,
    scratch: bin,
    into: join(bin, 'oci'),
  }
  write(order.dockerfile, 'FROM scratch')
  for (const program of ['buildah', 'podman']) {
    writeProgram(bin, program, `${recorded}`)
    const build = builders.find(one => one.program === program)?.build(order)
    const stderr = expect.arrayContaining(['why it failed', 'Error: building at STEP "RUN make it": exit status 3'])
    await expect(build).rejects.toMatchObject({ failure: { code: 'image-build-failed', stderr } })
  }
})

test('noCache passes over the cached image, and reaches the builder', async () => {
  vi.stubEnv('XDG_CACHE_HOME', bin)
  writeProgram(bin, 'docker', 'case $1 in version) echo 27.1.2 ;; *) echo "$@" >&2; exit 1 ;; esac')
  const dockerfile = join(bin, 'web/Dockerfile')
  write(dockerfile, 'FROM scratch')
  const context = buildContext({ name: 'web', folder: join(bin, 'web'), dockerfile }, 'linux/amd64')
  const cache = new ImageCache(bin)
  vi.spyOn(cache, 'find').mockResolvedValue({} as never)
  const use = vi.fn()
  await withBuiltImage(context, use, { cache })
  await expect(withBuiltImage({ ...context, noCache: true }, use, { cache })).rejects.toMatchObject({
    failure: { stderr: [expect.stringContaining(' --no-cache ')] },
  })
  expect(use).toHaveBeenCalledOnce()
})
