import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { stringify } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import type { RunOptions } from '../../engine/resource/host-shell.ts'
import { present } from '../../engine/resource/resource.ts'
import { write } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { type Component, components } from '../kubeadm/config.ts'
import { createQueue, type NodesWriter } from '../nodes/target.ts'
import { restartAnnotation, restartComponents } from './restart.ts'
import { recordedEtcd } from './testing/recorded.ts'

suiteNeeds('linux')

const root = useEmptyFolder()

/**
 * A kubelet that acts while the script sleeps: a "process" is a copy of its manifest. The messages are those of kubectl and
 * kube-apiserver 1.34; test/api/repair.e2e.ts runs the same script on the real programs.
 */
const node = `
sync() { :; }
kill() { cat proc/net/tcp6 >killed; rm watches; }
pidof() { [ -e "running/$2" ] && cksum <"running/$2"; }
sleep() (
  if [ -e shutdown ]; then command kill $$; exit; fi
  if [ -e stalls ] && [ -e watches ]; then rm -f running/etcd; exit; fi
  if [ -e watches ]; then sed -i 1d proc/net/tcp6; exit; fi
  for process in running/*; do [ -e /etc/kubernetes/manifests/"\${process#*/}".yaml ] || rm "$process"; done
  for file in /etc/kubernetes/manifests/*; do
    name=$(basename "$file" .yaml)
    cmp -s "$file" "running/$name" || ls "\${file%/*}" >>"beside-new-$name"
    cp "$file" "running/$name"
    logs=/var/log/pods/kube-system_$name-cp_$(cksum <"$file" | tr -d ' ')/$name
    if grep -qe --bad "$file"; then
      rm "running/$name"; mkdir -p "$logs"
      echo '2026Z stderr F Error: unknown flag: --bad' >"$logs/$(ls "$logs" | wc -l).log"
      if [ -e collects ] && [ -e "$logs/3.log" ]; then rm "$logs"/*; : >"$logs/3.log"; fi
    elif grep -qe --late "$file" && [ ! -e "$logs" ]; then
      rm "running/$name"; mkdir -p "$logs"; : >"$logs/3.log"
    fi
  done
)
kubectl() {
  case $* in (*/dev/null*https://10.0.0.10:6443*/readyz) grep -qe --anonymous-auth=false running/kube-apiserver || return 0 ;; (*) return 0 ;; esac
  echo 'error: You must be logged in to the server (Unauthorized)' >&2; return 1
}`

async function run(script: string, { what }: RunOptions): Promise<string> {
  const inRoot = `${node}\n${script}`.replace(/(?<=[ '=<])\/(etc|var|proc)\//g, `${root}$&`)
  const { status, stdout, stderr } = spawnSync('sh', ['-euc', inRoot], {
    cwd: root,
    encoding: 'utf8',
    timeout: 20_000,
  })
  if (status !== 0) throw new AndamioError({ code: 'command-failed', message: what, stderr: stderr.trim().split('\n') })
  return stdout.trim()
}

function manifestOf(name: Component, flag = '--old', image = 'v1'): string {
  const readinessProbe = { httpGet: { scheme: 'HTTPS', host: '10.0.0.10', port: 'probe-port', path: '/readyz' } }
  const ports = [{ name: 'probe-port', containerPort: name === 'kube-apiserver' ? 6443 : 1 }]
  // kubeadm indents lists differently from a manifest that andamio has written.
  return stringify(
    { spec: { containers: [{ command: [name, flag], image, ports, readinessProbe }] } },
    { indentSeq: false },
  )
}

function restart(flags: Partial<Record<Component, string>>, image?: string): Promise<void> {
  const nodes = {
    shell: async (host: string) => ({ host, run, waiting: () => undefined }),
    read: async () => present(recordedEtcd('healthy')),
    hostsOf: () => [],
    runSerially: createQueue(),
    once: async () => undefined,
  } as unknown as NodesWriter
  const manifests = new Map(
    components.flatMap(name => (flags[name] ? [[name, manifestOf(name, flags[name], image)]] : [])),
  )
  return restartComponents(nodes, { host: 'cp', manifests, prepare: '' })
}

const filesOf = (name: Component) => [`${root}/etc/kubernetes/manifests/${name}.yaml`, `${root}/running/${name}`]

/** Of each component; two if its process and its manifest differ. */
const flagsInEffect = (): string =>
  components
    .flatMap(name => [...new Set(filesOf(name).map(file => /--\S+/.exec(readFileSync(file, 'utf8'))?.[0]))])
    .join(' ')

function install(name: Component, flag?: string): void {
  for (const file of filesOf(name)) write(file, manifestOf(name, flag))
}

const controller = 'kube-controller-manager'

beforeEach(() => {
  for (const name of components) install(name)
})

test('ends when the new processes run, and leaves no copies', async () => {
  await restart({ etcd: '--new', 'kube-scheduler': '--new' })
  expect(flagsInEffect()).toBe('--new --old --old --new')
  expect(existsSync(`${root}/etc/kubernetes/tmp/andamio`)).toBe(false)
})

test.each([
  ['kube-apiserver', '--leader-elect=false', true],
  ['etcd', '--leader-elect=false', true],
  ['kube-apiserver', '--leader-elect=true', false],
  ['kube-scheduler', '--leader-elect=false', false],
] as const)('with %s, a controller manager that has %s restarts too: %s', async (name, flag, restarts) => {
  install(controller, flag)
  await restart({ [name]: '--new' })
  const annotated = filesOf(controller).map(file => readFileSync(file, 'utf8').includes(restartAnnotation))
  expect(annotated).toEqual([restarts, restarts])
  expect(flagsInEffect()).toContain(flag)
})

test.each([
  ['kube-apiserver', '--new', 'done', '--old --new --leader-elect=false --old'],
  ['kube-apiserver', '--bad', 'setting-rolled-back', '--old --old --leader-elect=false --old'],
  ['etcd', '--new', 'done', '--new --old --leader-elect=false --old'],
])('without leader election, no controller manager runs while %s starts with %s', async (name, flag, ...end) => {
  install(controller, '--leader-elect=false')
  const outcome = await restart({ [name]: flag }).then(
    () => 'done',
    error => error.failure.code,
  )
  expect([outcome, flagsInEffect()]).toEqual(end)
  expect(readFileSync(`${root}/beside-new-${name}`, 'utf8')).not.toContain(controller)
})

test('a rollback that fails leaves the controller manager its manifest', async () => {
  install(controller, '--leader-elect=false')
  install('kube-apiserver', '--bad')
  await expect(restart({ 'kube-apiserver': '--bad-too' })).rejects.toThrow('does not start')
  expect(existsSync(`${root}/etc/kubernetes/manifests/${controller}.yaml`)).toBe(true)
})

test('a script that gets SIGTERM leaves the controller manager its manifest', async () => {
  install(controller, '--leader-elect=false')
  write(`${root}/shutdown`, '')
  await expect(restart({ 'kube-apiserver': '--new' })).rejects.toThrow()
  expect(existsSync(`${root}/etc/kubernetes/manifests/${controller}.yaml`)).toBe(true)
})

test('an API server that waits for its watches is killed, but only after it has closed its port', async () => {
  write(`${root}/watches`, '')
  // As in proc(5). One line goes with each sleep.
  write(`${root}/proc/net/tcp6`, `0: ${'0'.repeat(32)}:192B ${'0'.repeat(32)}:0000 0A\n`.repeat(3))
  await restart({ 'kube-apiserver': '--new' })
  expect([flagsInEffect(), readFileSync(`${root}/killed`, 'utf8')]).toEqual(['--old --new --old --old', ''])
})

test('an API server that stalls without its etcd does not hold up the new one', async () => {
  for (const file of ['watches', 'stalls']) write(`${root}/${file}`, '')
  write(`${root}/proc/net/tcp6`, `0: ${'0'.repeat(32)}:192B ${'0'.repeat(32)}:0000 0A\n`)
  await restart({ etcd: '--new', 'kube-apiserver': '--new' })
  expect(flagsInEffect()).toBe('--new --new --old --old')
})

test.each(components)('if %s keeps crashing, all components get their previous manifests back', async name => {
  const all = Object.fromEntries(components.map(each => [each, '--new']))
  await expect(restart({ ...all, [name]: '--bad' })).rejects.toMatchObject({
    failure: {
      code: 'setting-rolled-back',
      message: expect.stringContaining(name),
      stderr: ['Error: unknown flag: --bad'],
    },
  })
  expect(flagsInEffect()).toBe('--old --old --old --old')
})

test("the error is shown although the kubelet has removed the crashed containers' logs", async () => {
  write(`${root}/collects`, '')
  await expect(restart({ 'kube-apiserver': '--bad' })).rejects.toMatchObject({
    failure: { stderr: ['Error: unknown flag: --bad'] },
  })
})

test('restarts while etcd was away do not count against the API server', async () => {
  await restart({ etcd: '--new', 'kube-apiserver': '--late' })
  expect(flagsInEffect()).toBe('--new --late --old --old')
})

test('a rollback that fails is not reported as done', async () => {
  install('etcd', '--bad')
  await expect(restart({ etcd: '--bad-too' })).rejects.toMatchObject({ failure: { code: 'control-plane-down' } })
})

test("an API server that refuses the kubelet's probe is rolled back", async () => {
  await expect(restart({ 'kube-apiserver': '--anonymous-auth=false' })).rejects.toMatchObject({
    failure: { code: 'setting-rolled-back', stderr: [expect.stringContaining('anonymous probe')] },
  })
  expect(flagsInEffect()).toBe('--old --old --old --old')
})

test('an etcd that has started in a new version is not rolled back', async () => {
  await expect(restart({ etcd: '--new', 'kube-apiserver': '--bad' }, 'v2')).rejects.toThrow('rolled back')
  expect(flagsInEffect()).toBe('--new --old --old --old')
})
