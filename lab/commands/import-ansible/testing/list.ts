import { varsOf } from '../convert.ts'
import { readAnsible } from '../read.ts'

/**
 * Returns hosts, groups and variables in the format of `ansible-inventory --list`, which leaves out empty entries;
 * children are sorted here.
 */
export function listOf(files: readonly string[]): { groups: unknown; hostvars: unknown } {
  const inventory = readAnsible(files)
  const grouped = [...inventory.groups.values()].filter(({ name }) => !/^(all|ungrouped)$/.test(name))
  const inGroup = new Set(grouped.flatMap(({ hosts }) => [...hosts]))
  const ungroupedHosts = [...inventory.hosts.keys()].filter(name => !inGroup.has(name))
  const groups = Object.fromEntries(
    grouped.flatMap(({ name, hosts, children }) => {
      const entry = {
        ...(hosts.size > 0 ? { hosts: [...hosts] } : {}),
        ...(children.size > 0 ? { children: [...children].sort() } : {}),
      }
      return Object.keys(entry).length > 0 ? [[name, entry]] : []
    }),
  )
  const hasParent = (name: string): boolean => grouped.some(({ children }) => children.has(name))
  const declared = inventory.groups.get('all')?.children ?? []
  const parentless = grouped.map(({ name }) => name).filter(name => !hasParent(name))
  const top = [...new Set(['ungrouped', ...declared, ...parentless])]
  const hostvars = [...inventory.hosts.keys()].flatMap(name => {
    const vars = [...varsOf(inventory, name)].map(([key, { value }]) => [key, value])
    return vars.length > 0 ? [[name, Object.fromEntries(vars)]] : []
  })
  const ungrouped = ungroupedHosts.length > 0 ? { ungrouped: { hosts: ungroupedHosts } } : {}
  return { groups: { ...groups, ...ungrouped, all: { children: top.sort() } }, hostvars: Object.fromEntries(hostvars) }
}
