import { describe, expect, it } from 'vitest'
import { LineMerger, type Mergeable } from './host-lines.ts'
import { formatNameRanges, maskHostName } from './text.ts'

/** `a:x` is event x of host a, at the second of its index in the list. */
function folded(told: readonly string[], taken: { everyone?: string; until?: number } = {}): string[] {
  const folding = new LineMerger<Mergeable>()
  for (const [at, text] of told.entries()) {
    const [host = '', key = ''] = text.split(':')
    folding.add({ host, key, at })
  }
  const { everyone = 'a b c', until = Infinity } = taken
  return folding.take({ expectedHosts: everyone.split(' '), until }).map(
    group =>
      `${group
        .map(({ host }) => host)
        .sort()
        .join('')}:${group[0]?.key}`,
  )
}

describe('equal lines of several hosts', () => {
  it('become one, in any sequence of the hosts', () => {
    expect(folded(['a:x', 'b:x', 'a:y', 'c:x', 'b:y', 'c:y'])).toEqual(['abc:x', 'abc:y'])
    expect(folded(['a:x', 'a:y', 'b:x', 'b:y'])).toEqual(['ab:x', 'ab:y'])
  })

  it('wait for a host that has another line before', () => {
    expect(folded(['b:y', 'a:x', 'a:y', 'b:z', 'a:z'])).toEqual(['a:x', 'ab:y', 'ab:z'])
  })

  it("never change the order of a host's lines", () => {
    expect(folded(['a:x', 'b:y', 'a:y', 'b:x'])).toEqual(['a:x', 'ab:y', 'b:x'])
    expect(folded(['a:x', 'a:x', 'b:x'])).toEqual(['ab:x', 'a:x'])
  })

  it('are returned once all hosts have them, or when the first has waited long enough', () => {
    const told = ['a:x', 'b:x', 'a:y', 'c:x', 'b:y']
    expect(folded(told, { until: -1 })).toEqual(['abc:x'])
    expect(folded(told, { until: 1 })).toEqual(['abc:x'])
    expect(folded(told, { until: 2 })).toEqual(['abc:x', 'ab:y'])
  })

  it('do not wait for hosts of other plays', () => {
    expect(folded(['lab:z', 'a:x'], { until: -1 })).toEqual(['lab:z'])
  })

  it('are joined quickly in a large lab', () => {
    const told = Array.from({ length: 100 }, (_, id) => Array.from({ length: 100 }, (_, host) => `h${host}:x${id}`))
    expect(folded(told.flat())).toHaveLength(100)
  })
})

describe('names', () => {
  it.each([
    [['cp', 'worker1', 'worker2', 'worker3', 'nfs'], 'cp, worker1-3, nfs'],
    [['worker1', 'worker3', 'worker4'], 'worker1, worker3-4'],
    [['worker9', 'worker10', 'worker11'], 'worker9-11'],
    [['a01', 'a02'], 'a01, a02'],
    [['a1', 'b2', '3', '4'], 'a1, b2, 3-4'],
    [['one'], 'one'],
  ])('%j are %s', (names, folded) => {
    expect(formatNameRanges(names)).toBe(folded)
  })

  it('of the host itself are replaced only as whole words', () => {
    expect(maskHostName('pods-ready flannel on worker1', 'worker1')).toBe('pods-ready flannel on <host>')
    expect(maskHostName('a worker10, my-worker1 and worker1.lab', 'worker1')).toBe(
      'a worker10, my-worker1 and worker1.lab',
    )
  })
})
