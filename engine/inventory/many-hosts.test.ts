import { expect, it } from 'vitest'
import { parseInventory } from './parse.ts'
import { catchProblems } from './testing/problems.ts'

const refused = (provider: string, count: number): readonly string[] => {
  const size = provider === 'local' ? 'memory: 1G, cpus: 1' : ''
  return problemsOf(
    provider,
    Array.from({ length: count }, (_, i) => `  h${i}: { ${size || `address: 10.0.${i >> 8}.${i & 255}`} }\n`),
  )
}

function problemsOf(provider: string, hosts: readonly string[]): readonly string[] {
  const problems = catchProblems(() =>
    parseInventory('lab.yaml', `lab: many\nprovider: ${provider}\nhosts:\n${hosts.join('')}`, { roleVars: {} }),
  )
  return problems.map(({ message }) => message)
}

it('accepts a thousand existing hosts, or a quarter of that to create', () => {
  expect(refused('static', 1000)).toEqual([])
  expect(refused('static', 1001)).toEqual(['has 1001 hosts, more than 1000'])
  expect(refused('local', 250)).toEqual([])
  expect(refused('local', 251)).toEqual(['has 251 hosts, more than 250'])
})

it('accepts as many in a range', () => {
  expect(problemsOf('static', ['  w[1:1000]: { address: "w[1:1000].example" }\n'])).toEqual([])
  expect(problemsOf('local', ['  w[1:300]: { memory: 1G, cpus: 1 }\n'])).toEqual(['has 300 hosts, more than 250'])
})
