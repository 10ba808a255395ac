import { parse } from 'smol-toml'
import { expect, test } from 'vitest'
import { versions } from '../../kube/versions.ts'
import { containerdConfig } from './config.ts'

const configWith = (text?: string): string => containerdConfig(versions.containerd.version, text)
const runc = 'plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc'

test('settings are merged over ours, key by key, and keep their types', () => {
  const text = configWith(`version = 3
oom_score = -999
[${runc}.options]
  NoNewKeyring = true
[plugins.'io.containerd.gc.v1.scheduler']
  pause_threshold = 1.0
[plugins.'io.containerd.cri.v1.runtime']
  stats_collect_period = '1s'`)
  const { plugins, version } = parse(configWith())
  const { 'io.containerd.cri.v1.images': images } = plugins as Record<string, unknown>
  expect(parse(text)).toMatchObject({
    version,
    plugins: {
      'io.containerd.cri.v1.images': images,
      'io.containerd.cri.v1.runtime': {
        stats_collect_period: '1s',
        containerd: { runtimes: { runc: { options: { SystemdCgroup: true, NoNewKeyring: true } } } },
      },
    },
  })
  expect(text).toMatch(/^oom_score = -999$.*^pause_threshold = 1\.0$/ms)
})

test('text without a setting leaves the file as it is', () => {
  expect(configWith('# nothing yet\r\nversion = 3\r\n')).toBe(configWith())
})

test.each([
  ['[debug]\nlevel = debug', 'line 2 of config is not valid TOML'],
  ['root = "/data"', 'mount it at /var/lib/containerd'],
  ['[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\nendpoint = []', 'upstream.registries'],
  ['[plugins."io.containerd.cri.v1.images".registry]\nconfig_path = "/etc/certs"', 'upstream.registries'],
  ['[plugins."io.containerd.grpc.v1.cri".containerd]\nsnapshotter = "native"', 'io.containerd.cri.v1.runtime'],
])('%j is refused', (text, message) => expect(() => configWith(text)).toThrow(message))
