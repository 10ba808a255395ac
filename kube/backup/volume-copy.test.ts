import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { copyVolume, folderOfCopy, hasSpaceForCopy, pauseScript } from './volume-copy.ts'

suiteNeeds('linux')

const runScript = async (script: string, cwd?: string) =>
  (await promisify(execFile)('sh', ['-euc', script], { cwd })).stdout.trim()

/** This machine as a host, with plain files for a pod's cgroup. `before` runs ahead of each command. */
function setUp(before: (what: string, call: number) => string = () => ':') {
  const root = writeFolder({ 'pod/cgroup.freeze': '0\n', 'volume/kept': 'kept' })
  const [volume, pod] = [join(root, 'volume'), join(root, 'pod')]
  const paths = {
    work: join(root, 'work'),
    cgroups: root,
    pauses: join(root, 'pauses'),
    container: join(root, 'container'),
    kubelet: join(root, 'kubelet'),
  }
  const isFrozen = () => readFileSync(join(pod, 'cgroup.freeze'), 'utf8') === '1\n'
  const frozenDuring: boolean[] = []
  const on = {
    signal: new AbortController().signal,
    waiting: () => undefined,
    async run(script: string, { what }: { what: string }) {
      if (what.startsWith('copy')) frozenDuring.push(isFrozen())
      await runScript(before(what, frozenDuring.length), volume)
      return runScript(script)
    },
  } as unknown as HostShell
  const copy = () => copyVolume(on, volume, [{ node: on, cgroups: [pod, join(root, 'ended')] }], paths)
  return { root, volume, pod, paths, isFrozen, frozenDuring, copy }
}

const describeTree = (folder: string) =>
  runScript(`find . -printf '%p %y %m %n %l\\n' | sort; find . -type f -exec sha256sum {} + | sort`, folder)

test('the copy is the folder as it was while its writers were paused', async () => {
  const first = `mkdir -p a/inner b empty was-folder/x; echo a >a/f; echo b >b/f; echo 1 >edited; echo 1 >deleted
echo 1 >was-file; echo 1 >renamed; ln -s .. was-link; echo 1 >'odd
name'; echo 1 >linked; ln linked link; truncate -s 1G sparse; rm sparse`
  const last = `mv a swap; mv b a; mv swap b; echo 2 >edited; rm deleted; mv renamed new-name; chmod 700 empty
rm was-file was-link; mkdir was-file was-link; echo 2 >was-link/kept; rm -r was-folder; echo 2 >was-folder
echo 2 >>linked; mkdir new-empty; mkfifo pipe`
  const { volume, paths, isFrozen, frozenDuring, copy } = setUp((what, call) =>
    what.startsWith('pause') ? last : what.startsWith('copy') && call === 1 ? first : ':',
  )
  expect(await copy()).toMatchObject({ changed: [] })
  expect(await describeTree(folderOfCopy(paths))).toBe(await describeTree(volume))
  expect([...frozenDuring, isFrozen()]).toEqual([false, true, false])
})

test('the writers resume if the last pass fails', async () => {
  const { isFrozen, copy } = setUp((what, call) => (what.startsWith('copy') && call === 2 ? 'exit 1' : ':'))
  await expect(copy()).rejects.toThrow()
  expect(isFrozen()).toBe(false)
})

test('the writers resume by themselves if the run is gone', async () => {
  const { root, pod, isFrozen } = setUp()
  const record = join(root, 'pauses/one')
  expect(await runScript(`${pauseScript(record, [pod], 8)}\ncat ${pod}/cgroup.freeze`)).toBe('1')
  await expect.poll(() => [isFrozen(), existsSync(record)]).toEqual([false, false])
})

test('a change that the pause has not prevented is named', async () => {
  const { volume, root } = setUp()
  const functions = readFileSync(new URL('./volume-copy.sh', import.meta.url), 'utf8')
  const script = `work=${root}/work\n${functions}\nrefresh_copy; echo longer >kept; list_changes`
  expect(await runScript(script, volume)).toBe('./kept')
})

test('files that come and go during a pass do not fail it', async () => {
  const { volume, root } = setUp()
  const functions = readFileSync(new URL('./volume-copy.sh', import.meta.url), 'utf8')
  const script = `work=${root}/work\n${functions}
touch ../busy; (while [ -e ../busy ]; do mkdir a; : >a/f; mv a b; rm -r b; done) & trap 'rm -f ../busy' EXIT
for _ in $(seq 20); do refresh_copy last; done; rm ../busy; wait; refresh_copy last`
  await runScript(script, volume)
  expect(await describeTree(`${root}/work/copy`)).toBe(await describeTree(volume))
})

test.each([
  ['a storage host', [], true],
  ['a node', ['kubelet'], false],
  ['a node in a container', ['kubelet', 'container'], true],
])('%s with 16 %% of 16 GB free has room for a small copy, and perhaps for 1 GB', async (_, marks, fitsLarge) => {
  const { root, paths } = setUp()
  await runScript(`touch . ${marks.join(' ')}`, root)
  const stat = `stat() { echo "$2" | sed 's/%a/660000/; s/%b/4000000/; s/%S/4096/'; }`
  const on = { run: (script: string) => runScript(`${stat}\n${script}`) } as unknown as HostShell
  const fits = [1e6, 1e9, 3e9].map(bytes => hasSpaceForCopy(on, bytes, paths))
  expect(await Promise.all(fits)).toEqual([true, fitsLarge, false])
})

/** Holds a lease, as the NFS server does for a delegation, and writes its cached data when that is recalled. */
const delegate = `open my $file, "+<", shift; $SIG{IO} = sub { syswrite $file, "cached"; exit };
fcntl $file, 1024, 1 or die $!; $| = 1; print "held"; sleep 60`

test.runIf(needs('perl')).each([
  ['/proc/locks shows', 'sed s/LEASE/DELEG/ /proc/locks >../locks; locks=../locks'],
  ['a container cannot see', 'container=/'],
])('the copy has the data of a write delegation that %s', async (_, setting) => {
  const { volume, root } = setUp()
  const functions = `work=../work\n${readFileSync(new URL('./volume-copy.sh', import.meta.url), 'utf8')}`
  await runScript(`${functions}\nrefresh_copy last`, volume)
  await once(spawn('perl', ['-e', delegate, join(volume, 'kept')]).stdout, 'data')
  expect(await runScript(`${functions}\n${setting}; refresh_copy last; list_changes`, volume)).toBe('')
  expect(readFileSync(join(root, 'work/copy/kept'), 'utf8')).toBe('cached')
})
