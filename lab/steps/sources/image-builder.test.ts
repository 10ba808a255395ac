import { beforeEach, expect, it, vi } from 'vitest'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { stubUser } from '../../../engine/testing/user.ts'
import { useFakePrograms } from '../../../kube/images/testing/fake-programs.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { machineChecks } from '../../commands/doctor/machine.ts'
import { imageBuilder, imageBuilderAfterImport } from './image-builder.ts'

const program = useFakePrograms()
beforeEach(() => {
  stubUser('root')
  // Cached images need no builder.
  vi.stubEnv('XDG_CACHE_HOME', '/nowhere')
  program('go', 'exit 0')
})

function runOf(
  changed: { check?: boolean; found?: Found } & Partial<Pick<LabHosts, 'provider' | 'source' | 'mirror'>> = {},
): Run {
  const lab = labOf(['nfs'], { [labRegistry.group]: ['nfs'] })
  const found: Record<string, Found> = { nfs: changed.found ?? { is: 'absent' } }
  const run = createRun({
    options: { check: changed.check ?? false },
    lab: {
      ...lab,
      provider: changed.provider ?? 'static',
      source: changed.source ?? 'mirror',
      ...(changed.mirror && { mirror: changed.mirror }),
    },
    provider: strictProvider(found),
  })
  run.hosts.found = new Map(Object.entries(found))
  return run
}

it('refuses a new lab at once if there is no image builder', async () => {
  await expect(imageBuilder().perform(runOf())).rejects.toMatchObject({ failure: { code: 'no-image-builder' } })
  program('buildah', 'exit 0')
  await imageBuilder().perform(runOf())
})

/** Without root and RootlessKit, Go is not downloaded. */
function runWithoutRoot(): void {
  stubUser('ordinary')
  program('rootlesskit', 'exit 1')
}

it.runIf(needs('linux'))('needs no Go on a machine that can download it', async () => {
  program('buildah', 'exit 0')
  program('go', 'exit 127')
  await imageBuilder().perform(runOf({ provider: 'local' }))
})

it('refuses a lab whose programs cannot be compiled', async () => {
  runWithoutRoot()
  program('buildah', 'exit 0')
  program('go', 'echo "no such toolchain" >&2; exit 1')
  await expect(imageBuilder().perform(runOf())).rejects.toMatchObject({ failure: { code: 'go-missing' } })
  await expect(imageBuilder().perform(runOf({ provider: 'local' }))).rejects.toMatchObject({
    failure: { code: 'go-missing' },
  })
})

it('refuses a Go that cannot download a newer toolchain', async () => {
  runWithoutRoot()
  program('buildah', 'exit 0')
  program('go', 'echo go version go1.18.1 linux/amd64')
  await expect(imageBuilder().perform(runOf())).rejects.toThrow('Go is too old')
})

it('needs neither Go nor a builder with `source: upstream`', async () => {
  program('go', 'exit 1')
  const run = runOf({ source: 'upstream' })
  await imageBuilder().perform(run)
  expect(run.view('nfs').lab.fact('builder').value).toBeDefined()
})

async function noticesOf(run: Run): Promise<readonly string[]> {
  const emit = vi.spyOn(run, 'emit')
  await imageBuilder().perform(run)
  return emit.mock.calls.flatMap(([event]) => (event.type === 'notice' ? event.text : []))
}

it('check mode reports it at the end, unless up would install what is missing', async () => {
  expect(await noticesOf(runOf({ check: true }))).toEqual([
    expect.stringMatching(/^Without --check the run would fail immediately\. .*buildah: .*ENOENT/),
  ])
  expect(await noticesOf(runOf({ check: true, provider: 'local' }))).toEqual([])
})

it.each([
  ['1.23.1', [expect.stringContaining('buildah 1.23 is older than 1.28')]],
  ['1.28.2', []],
])('says beforehand whether buildah %s is too old', async (version, notices) => {
  program('buildah', `echo 'buildah version ${version} (image-spec 1.0.1, runtime-spec 1.0.2-dev)'`)
  expect(await noticesOf(runOf())).toEqual(notices)
})

it('needs no image builder if the registry may have the images', async () => {
  await imageBuilder().perform(runOf({ found: { is: 'stopped' } }))
})

it('waits for the import of a mirror archive, which may have the images', async () => {
  const mirror = { archive: 'class.tar', sha256: 'a'.repeat(64) }
  const run = runOf({ provider: 'docker', mirror })
  await imageBuilder().perform(run)
  await expect(imageBuilderAfterImport().perform(run)).rejects.toMatchObject({ failure: { code: 'no-image-builder' } })
})

it('doctor finds the same, also for a running lab', async () => {
  const check = machineChecks.find(({ id }) => id === 'images')
  const found: Found = { is: 'stopped' }
  await expect(check?.look(runOf({ found }))).rejects.toMatchObject({ failure: { code: 'no-image-builder' } })
  await expect(check?.look(runOf({ provider: 'local' }))).resolves.toBe('up installs buildah on this machine')
})
