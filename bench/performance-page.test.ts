import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { performancePage } from './performance-page.ts'
import { loadAllResults, median, mergeResult, type Results, type ScenarioResult } from './results.ts'

const runs = (...seconds: readonly number[]) =>
  seconds.map(each => ({ seconds: each, cpuSeconds: each / 2, hostCpuSeconds: 1, othersCpuSeconds: each / 10 }))
const five = (seconds: number) => runs(...Array.from({ length: 5 }, () => seconds))
const results = (load: number, date = '2026-11-21'): Results => ({
  date,
  machine: { processors: 'some', count: 2, gibibytes: 23, kernel: 'Linux 6' },
  versions: { pyinfra: '3.10.0' },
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
  expect(performancePage(all)).toMatch(/8\.00 s.*Medians of 5 rounds, 2026-11-22/s)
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
