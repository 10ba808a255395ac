import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { performancePage } from './performance-page.ts'
import {
  findRun,
  loadAllResults,
  median,
  medianSeconds,
  mergeResult,
  type Results,
  type ScenarioResult,
} from './results.ts'

const runs = (...seconds: readonly number[]) =>
  seconds.map(each => ({ seconds: each, cpuSeconds: each / 2, hostCpuSeconds: 1, othersCpuSeconds: each / 10 }))
const five = (seconds: number) => runs(...Array.from({ length: 5 }, () => seconds))
const results = (load: number, date = '2026-11-21'): Results => ({
  date,
  machine: { processors: 'some', count: 2, gibibytes: 23, kernel: 'Linux 6' },
  versions: { pyinfra: '3.10.0', node: 'v26.15.1' },
  delay: 'netem',
  cells: [
    {
      cell: 'converged-20-5',
      commit: 'abc1234',
      title: 'Converged',
      samples: {
        andamio: runs(2, 3, 1, 1.5, 2.5),
        'andamio-node': five(1.25),
        ansible: runs(60, 62, 58, 60, 60),
        mitogen: five(15),
        pyinfra: five(8),
        limit: five(1.5),
      },
    },
  ],
  scale: {
    commit: 'abc1234',
    load,
    runs: [10, 100, 1000].map(hosts => ({
      hosts,
      seconds: [0.5, 1, 1.5].map(each => each + hosts / 20),
      cpuSeconds: hosts / 25,
      memoryBytes: 2 ** 26 + hosts * 2 ** 19,
      mostDescriptors: hosts + 20,
      roundTrips: hosts * 2,
    })),
  },
})

it('shows medians, and their ratios to andamio', () => {
  const page = performancePage([results(0.1)])
  expect(page).toContain(
    '| Converged | **1.25 s** | 2.00 s (1.6×) | 1.50 s (1.2×) | 8.00 s (6.4×) | 15.0 s (12.0×) | 60.0 s (48.0×) |',
  )
  expect(page).toContain('| 1000 | 51.0 s | 40.0 s | 564 MiB | 2 |')
  expect(page).not.toMatch(/abc1234|other work|other programs/)
})

const withRuns = (date: string, andamio: ReturnType<typeof runs>): Results => ({
  ...results(7, date),
  cells: [{ cell: 'converged-20-5', commit: 'abc1234', title: 'Converged', samples: { andamio } }],
})

it('shows the newest result that has enough rounds', () => {
  const all = [withRuns('2026-11-23', runs(9)), withRuns('2026-11-22', five(8)), withRuns('2026-11-21', five(7))]
  expect(performancePage(all)).toMatch(/8\.00 s.*5 rounds, 2026-11-22/s)
})

it('leaves out a result of a Node that the package refuses', () => {
  const refused = { ...withRuns('2026-11-23', five(9)), versions: { node: 'v20.20.2' } }
  const page = performancePage([refused, withRuns('2026-11-22', five(8))])
  expect(page).toContain('8.00 s')
  expect(page).not.toMatch(/9\.00 s|v20/)
})

it('mentions other load on the machine', () => {
  const loaded = five(2).map(run => ({ ...run, othersCpuSeconds: 2 }))
  expect(performancePage([withRuns('2026-11-23', loaded)])).toMatch(
    /other programs used 50 % of the CPUs.*had other work/s,
  )
})

it('docs/performance.md shows the saved results', async () => {
  const page = readFileSync(new URL('../docs/performance.md', import.meta.url), 'utf8')
  expect(page).toBe(performancePage(await loadAllResults()))
})

it("the README's times of the main job are the measured ones", async () => {
  const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8')
  const cells = findRun(await loadAllResults(), 'main-job-blank', /^main-job-/)?.cells
  const timesOf = (start: string) => {
    const samples = cells?.find(({ cell }) => cell === `main-job-${start}`)?.samples
    return ['andamio', 'ansible', 'mitogen', 'limit'].map(name => `${medianSeconds(samples?.[name]).toFixed(0)} s`)
  }
  const [ours, ansible, mitogen, bare] = timesOf('blank')
  expect(readme).toContain(`${ours}, against Ansible's ${ansible}, Mitogen's ${mitogen} and a bare script's ${bare}`)
  const again = timesOf('converged')
  expect(readme).toContain(`A second run takes ${again[0]}, against ${again[1]}, ${again[2]} and ${again[3]}`)
})

const cellOf = (cell: string, rest: Partial<ScenarioResult> = {}): ScenarioResult => ({
  cell,
  title: cell,
  commit: 'abc1234',
  samples: { andamio: five(1) },
  ...rest,
})

it('a table has no row of another day, commit or CPU', () => {
  const processors = 'earlier'
  const cells = [
    cellOf('day-up', { processors }),
    cellOf('day-status', { processors }),
    cellOf('day-new', { processors, commit: 'def5678' }),
    cellOf('day-stop'),
  ]
  const page = performancePage([
    { ...results(0, '2026-11-23'), cells },
    { ...results(0), cells: [cellOf('day-up', { processors }), cellOf('day-idle', { processors })] },
  ])
  expect(page.match(/day-\w+/g)).toEqual(['day-up', 'day-status'])
  expect(page).toContain('(`npm run bench:day`, 2026-11-23, 2 × earlier, Node v26.15.1)')
})

it('each kind of first lab has its own newest result and machine', () => {
  const first = (seconds: number) => ({ release: 'abc1234', seconds, parts: [] })
  const newer = results(0, '2026-11-23')
  const page = performancePage([
    { ...newer, machine: { ...newer.machine, processors: 'other' }, firstWithDownloads: first(900) },
    { ...results(0), firstWithDownloads: first(540), firstForQemu: first(120) },
  ])
  expect(page).toMatch(/15 min.*2026-11-23, 2 × other.*\n.*2 min.*2026-11-21, 2 × some/)
  expect(page).not.toContain('9 min')
})

it('shows single figures only once they are measured', () => {
  expect(performancePage([results(0)])).not.toMatch(/## (Images|Everyday)/)
  const cells = [
    cellOf('env-kubectl', { samples: { andamio: five(0.12), bare: five(0.1) } }),
    cellOf('image-load', { samples: { andamio: runs(90), 'by-hand': runs(80), reload: runs(20) } }),
  ]
  const nodeMemory = { commit: 'abc1234', uml: 2 ** 29, qemu: 2 ** 30 }
  const page = performancePage([{ ...results(0), cells, nodeMemory }])
  expect(page).toContain('0.12 s, and the bare program 0.10 s')
  expect(page).toContain('512 MiB on User Mode Linux, and 1024 MiB on QEMU')
  expect(page).toMatch(/90\.0 s, and 20\.0 s for a new last layer.*import` takes 80\.0 s/s)
})

it('never replaces a result by one with fewer rounds', () => {
  const of = (rounds: number, cell = 'one'): ScenarioResult => ({
    cell,
    title: cell,
    commit: 'abc1234',
    samples: { andamio: runs(...Array.from({ length: rounds }, () => rounds)) },
  })
  expect(mergeResult([of(5)], of(1))).toEqual([of(5)])
  expect(mergeResult([of(1), of(1, 'other')], of(5))).toEqual([of(1, 'other'), of(5)])
  expect(mergeResult([of(5)], { ...of(5), title: 'newer' })).toMatchObject([{ title: 'newer' }])
})

it('the median is the middle of an odd number of values, and the mean of the middle two of an even number', () => {
  expect([median([3, 1, 2]), median([4, 1, 2, 3]), median([5])]).toEqual([2, 2.5, 5])
  expect(median([])).toBeNaN()
})
