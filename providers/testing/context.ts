import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ProviderContext } from '../../engine/provider/provider.ts'

/** A lab `test` with these hosts, for tests of a provider. `hosts` maps names to the sizes in their inventory. */
export function createTestContext(
  provider: LabHosts['provider'],
  hosts: Readonly<Record<string, object>>,
  settings: object,
  stateFolder: string,
): ProviderContext {
  const names = Object.keys(hosts)
  const lab: LabHosts = {
    name: 'test',
    file: 'test.yaml',
    asked: { inventory: 'test.yaml' },
    provider,
    settings: settings as LabHosts['settings'],
    source: 'upstream',
    selected: names,
    vars: {},
    hosts: Object.entries(hosts).map(([name, size]) => ({ name, groups: ['all'], size: { ...size }, vars: {} })),
    groups: new Map([['all', names]]),
  }
  return { lab, stateFolder, cacheFolder: stateFolder, emit: () => undefined }
}
