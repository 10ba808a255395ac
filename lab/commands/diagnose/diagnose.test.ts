import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { unreachable } from '../../../engine/connection/failures.ts'
import { partialRun } from '../../../engine/play/testing/partial-run.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { absent, present } from '../../../engine/resource/resource.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { diagnose } from './diagnose.ts'

const folder = useEmptyFolder()

/** Simulates a lab without a cluster, with hosts in these states. Running hosts answer, except `silent`. */
function labOf(states: Readonly<Record<string, Found['is']>>) {
  const texts: string[] = []
  const paths: unknown[] = []
  const run = partialRun({
    lab: { name: 'bare', hosts: Object.keys(states).map(name => ({ name })) },
    hosts: { found: new Map(Object.entries(states).map(([name, is]) => [name, { is }])), api: async () => absent },
    emit: event => {
      if (event.type !== 'notice') return
      const { text, path } = event
      texts.push(text)
      if (path !== undefined) paths.push(path)
    },
    reach: () => ({
      readOn: async (host: string) => {
        if (host === 'silent') throw unreachable(host, 'nothing listens there')
        return present(`state of ${host}`)
      },
    }),
  })
  return { run, texts, paths }
}

it('contains the log of a restarted container from before the restart', async () => {
  const file = join(folder, 'archive.tar.gz')
  const { run } = labOf({ cp: 'running' })
  const container = (name: string, restartCount: number) => ({ name, restartCount, ready: true })
  const pod = {
    metadata: { namespace: 'kube-system', name: 'kube-controller-manager-cp' },
    status: { initContainerStatuses: [container('first', 0)], containerStatuses: [container('main', 4)] },
  }
  const reader = {
    list: async ({ kind }: { kind: string }) => (kind === 'Pod' ? [pod] : []),
    logs: async (...asked: unknown[]) => `log of ${JSON.stringify(asked.slice(2))}`,
  }
  await diagnose(file).perform(
    partialRun({ ...run, hosts: { found: run.hosts.found, api: async () => present({ reader }) } }),
  )
  const archive = gunzipSync(await readFile(file)).toString()
  for (const [name, log] of [
    ['first.log', '["first",200,{"previous":false}]'],
    ['main.log', '["main",200,{"previous":false}]'],
    ['main.previous.log', '["main",200,{"previous":true}]'],
  ])
    expect(archive).toMatch(
      new RegExp(
        `cluster/logs/kube-system\\.kube-controller-manager-cp\\.${name}\0[^]*?log of ${log?.replace(/[[\]{}]/g, '\\$&')}`,
      ),
    )
  expect(archive).not.toContain('first.previous')
})

it("has the names of pods' variables, but not their values, wherever they are repeated", async () => {
  const file = join(folder, 'archive.tar.gz')
  const env = [
    { name: 'DB_PASSWORD', value: 'mark-of-a-password' },
    { name: 'DB_URL', value: 'postgres://ana:mark-in-a-url@db/shop' },
    { name: 'LICENCE', value: 'mark-of-a-setting' },
    { name: 'ROOT_PASSWORD', value: 'password' },
    { name: 'API_KEY', valueFrom: { secretKeyRef: { name: 'shop-keys', key: 'api' } } },
  ]
  const args = ['--password=mark-in-an-option', '--requirepass', 'mark-after it', '--api-key', 'k1', '--port', '6379']
  const livenessProbe = {
    exec: { command: ['sh', '-c', 'redis-cli -a mark-of-a-probe ping'] },
    httpGet: { httpHeaders: [{ name: 'Authorization', value: 'Basic mark-in-a-header' }] },
  }
  const spec = { initContainers: [{ env }], containers: [{ env, args, livenessProbe }] }
  const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({ spec }) }
  const pod = { metadata: { name: 'web', annotations }, spec, status: { containerStatuses: [{ name: 'web' }] } }
  // As Go prints a core/v1 EnvVar: String() in k8s.io/api/core/v1/generated.pb.go.
  const described = 'Env:[]EnvVar{EnvVar{Name:LICENCE,Value:mark-of-a-setting,ValueFrom:nil,},}'
  const reader = {
    list: async ({ kind }: { kind: string }) => (kind === 'Pod' ? [pod] : []),
    logs: async () =>
      `login with mark-of-a-password or mark-in-a-url failed\n${described} Args:[--token mark-of-a-deleted-pod]`,
  }
  const { run } = labOf({ cp: 'running' })
  await diagnose(file).perform(
    partialRun({ ...run, hosts: { found: run.hosts.found, api: async () => present({ reader }) } }),
  )
  const archive = gunzipSync(await readFile(file)).toString()
  expect(archive.match(/mark-[\w-]+|"k1"/g)).toBeNull()
  for (const kept of ['"DB_PASSWORD"', '"LICENCE"', '"shop-keys"', '"6379"', 'login with *** or *** failed'])
    expect(archive).toContain(kept)
})

it('has mode 0600, also if it replaces a file that all may read', async () => {
  const file = join(folder, 'archive.tar.gz')
  await writeFile(file, 'old', { mode: 0o644 })
  await diagnose(file).perform(labOf({ cp: 'running' }).run)
  expect((await stat(file)).mode & 0o777).toBe(0o600)
  expect(gunzipSync(await readFile(file)).toString()).toContain('andamio-diagnose/cluster/none.txt')
})

it('prints what it wrote, and what is missing', async () => {
  const file = join(folder, 'archive.tar.gz')
  const { run, texts, paths } = labOf({ cp: 'running', worker1: 'absent', worker2: 'absent', silent: 'running' })
  await diagnose(file).perform(run)
  expect(texts).toEqual([
    'Nothing was gathered from worker1, worker2 (absent), silent (nothing listens there), cluster (there is none)',
    expect.stringMatching(/^Wrote .*archive\.tar\.gz: \d+ files\. Review it before sharing\.$/),
  ])
  expect(paths).toEqual([file])
  const archive = gunzipSync(await readFile(file)).toString()
  expect(archive).toContain('state of cp')
  expect(archive).toContain('hosts/silent/not-reached.txt')
})

it('writes no archive if nothing answers', async () => {
  const gathering = diagnose(join(folder, 'archive.tar.gz')).perform(labOf({ cp: 'absent', silent: 'running' }).run)
  const cause = 'nothing answers: cp (absent), silent (nothing listens there), cluster (there is none)'
  await expect(gathering).rejects.toMatchObject({ exit: 69, failure: { code: 'nothing-to-gather', cause } })
  expect(await readdir(folder)).toEqual([])
})

it('refuses an unwritable file before anything is collected', async () => {
  const gathering = diagnose(join(folder, 'no', 'archive.tar.gz')).perform(labOf({ cp: 'running' }).run)
  await expect(gathering).rejects.toMatchObject({ exit: 64, failure: { code: 'file-unwritable' } })
})

it('is ignored by git', async () => {
  const ignored = await readFile(new URL('../../../.gitignore', import.meta.url), 'utf8')
  const patterns = ignored
    .trim()
    .split('\n')
    .map(line => new RegExp(`^${line.replaceAll('.', '\\.').replaceAll('*', '.*')}$`))
  expect(patterns.some(pattern => pattern.test('andamio-bare-diagnose.tar.gz'))).toBe(true)
})
