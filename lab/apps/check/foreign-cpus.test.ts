import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { deployment, documentsOf } from '../../../kube/manifest/testing/objects.ts'
import type { BuildOf } from '../read/dockerfile.ts'
import { wordFinding } from './finding.ts'
import { compareCpus, type Emulation, findForeignCpus } from './foreign-cpus.ts'
import { reportFindings } from './reporter.ts'

/** The header of elf(5), and one program header: PT_INTERP or PT_LOAD. */
function elf(machine: number, isDynamic: boolean): Buffer {
  const file = Buffer.alloc(120)
  file.write('\x7fELF')
  for (const [offset, value] of [
    [0x12, machine],
    [0x20, 64],
    [0x36, 56],
    [0x38, 1],
    [64, isDynamic ? 3 : 1],
  ] as const)
    file.writeUInt16LE(value, offset)
  return file
}

const { objects } = new Catalog('demo', [{ name: 'shop', documents: documentsOf([deployment('a'), deployment('b')]) }])

function buildOf(dockerfile: string): BuildOf {
  const programs = { broker: elf(62, true), static: elf(62, false), arm: elf(183, true), cut: '\x7fELF' }
  const folder = writeFolder({ ...programs, Dockerfile: dockerfile.replaceAll(' / ', '\n') })
  return () => ({ name: 'web', folder, dockerfile: join(folder, 'Dockerfile') })
}

const inspect = (dockerfile: string, platform: string, emulation: Emulation): readonly string[] =>
  compareCpus(objects, buildOf(dockerfile), { platform, emulationOf: () => emulation }).map(finding => {
    const { message, next } = wordFinding(finding)
    return `${finding.severity} ${finding.place?.replace(/.*\//, '')} ${message}. ${next}`
  })

const [amd64, arm64] = ['linux/amd64', 'linux/arm64']
const starting = (program: string, from = 'FROM ubuntu'): string =>
  `${from} / COPY . . / RUN chmod +x ${program} / CMD ["./${program}"]`
const pinned = starting('broker', 'FROM --platform=linux/amd64 ubuntu')

test.each<[string, string, Emulation, RegExp]>([
  [starting('broker'), arm64, 'absent', /^error Dockerfile:2 .*broker is a program for amd64.*--from academy/],
  [starting('broker'), arm64, 'present', /^error .*Write `FROM --platform=linux\/amd64`/],
  [starting('static'), arm64, 'absent', /^error/],
  [starting('static'), arm64, 'unknown', /^warning/],
  [starting('arm'), amd64, 'absent', /^error .*Compile it for amd64/],
  ['FROM ubuntu / COPY broker . / CMD ["sh", "start.sh"]', arm64, 'absent', /^warning .*broker is a program for amd64/],
  [pinned, arm64, 'absent', /^error Dockerfile:1 This stage is for linux\/amd64.*have no emulator.*--from academy/],
  [pinned, arm64, 'unknown', /^warning .*qemu-user-static/],
  ['FROM --platform=arm64 node AS a / RUN x / FROM node / COPY --from=a x x', amd64, 'absent', /^error Dockerfile:1/],
])('%s on %s, emulator %s: one finding', (dockerfile, platform, emulation, expected) => {
  expect(inspect(dockerfile, platform, emulation)).toEqual([expect.stringMatching(expected)])
})

test.each<[string, string, Emulation]>([
  [starting('broker'), amd64, 'absent'],
  [starting('static'), arm64, 'present'],
  [starting('cut'), arm64, 'absent'],
  [pinned, arm64, 'present'],
  [pinned, amd64, 'absent'],
  ['FROM gcc / COPY . . / RUN make / CMD ["./broker"]', arm64, 'absent'],
  ['FROM ubuntu / COPY broker arm /bin/ / CMD ["sh", "choose.sh"]', arm64, 'absent'],
  ['FROM --platform=linux/amd64 node AS a / FROM node / COPY --from=a x x', arm64, 'absent'],
  ['FROM --platform=linux/386 debian / RUN x', amd64, 'absent'],
])('%s on %s, emulator %s: no finding', (dockerfile, platform, emulation) => {
  expect(inspect(dockerfile, platform, emulation)).toEqual([])
})

test.each([
  ['multipass', ['will-not-work']],
  ['docker', []],
] as const)('a MacBook with %s is told before it has hosts', async (provider, expected) => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin')
  const found: unknown[] = []
  const run = createRun({
    lab: { ...labOf(['cp'], { cluster: ['cp'] }), provider },
    provider: { ...strictProvider({}), architecture: async () => 'aarch64' },
    emit: event => void (event.type === 'notice' && found.push(event.finding)),
  })
  await reportFindings([], [], [], undefined, run => findForeignCpus(run, objects, buildOf(pinned))).first.perform(run)
  await run.close()
  expect(found).toEqual(expected)
})
