import { describe, expect, it } from 'vitest'
import { applyLimit } from './groups.ts'

const hosts = ['cp', 'worker1', 'worker2', 'worker3', 'nfs']
const groups = new Map([
  ['all', hosts],
  ['workers', ['worker1', 'worker2', 'worker3']],
  ['storage', ['nfs', 'worker3']],
])
const limit = (pattern: string) => applyLimit(pattern, hosts, groups)

describe('--limit', () => {
  it.each([
    ['cp', ['cp']],
    ['workers', ['worker1', 'worker2', 'worker3']],
    ['nfs,cp', ['cp', 'nfs']],
    ['all,!workers', ['cp', 'nfs']],
    ['!workers', ['cp', 'nfs']],
    ['!worker1,workers', ['worker2', 'worker3']],
    ['workers,&storage', ['worker3']],
    ['&storage,!nfs', ['worker3']],
    ['worker?', ['worker1', 'worker2', 'worker3']],
    ['*s', ['worker1', 'worker2', 'worker3', 'nfs']],
    ['work*,!*2', ['worker1', 'worker3']],
    ['all:!workers', ['cp', 'nfs']],
    ['workers:&storage', ['worker3']],
    ['cp : nfs', ['cp', 'nfs']],
    ['worker[1:2]', ['worker1', 'worker2']],
    ['worker[1:2]:cp', ['cp', 'worker1', 'worker2']],
    ['workers[0]', ['worker1']],
    ['workers[-1]', ['worker3']],
    ['workers[0:1]', ['worker1', 'worker2']],
    ['workers[1:]', ['worker2', 'worker3']],
    ['worker[!2s]', ['worker1', 'worker3']],
    ['~(cp|nfs)', ['cp', 'nfs']],
  ])('%s', (pattern, expected) => {
    expect(limit(pattern)).toEqual(expected)
  })

  it.each([
    ['wokers', 'limit-unknown', 'did you mean workers?'],
    ['workr', 'limit-unknown', 'did you mean workers?'],
    ['workr2', 'limit-unknown', 'did you mean worker2?'],
    ['cp,!wroker1', 'limit-unknown', 'did you mean worker1?'],
    ['.*', 'limit-unknown', 'there are: '],
    ['~(cp', 'limit-unknown', 'Use hosts, groups or globs'],
    ['@failed.txt', 'limit-unknown', '--limit "$(paste -sd, failed.txt)"'],
    ['workers[7]', 'limit-matches-nothing', 'Use hosts or groups'],
    ['cp,!all', 'limit-matches-nothing', 'Use hosts or groups'],
    ['', 'limit-matches-nothing', 'Use hosts or groups'],
  ])('refuses %j', (pattern, code, next) => {
    expect(() => limit(pattern)).toThrow(
      expect.objectContaining({
        exit: 64,
        failure: expect.objectContaining({ code, next: expect.stringContaining(next) }),
      }),
    )
  })
})
