import { execFileSync } from 'node:child_process'
import { appendFileSync, chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { parse } from 'yaml'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import type { BenchHost } from './bench-host.ts'
import { undoScript } from './blank.ts'
import { contenders } from './contenders.ts'
import { differences, expectedFingerprint, fingerprintScript } from './fingerprint.ts'
import { renderAndamio } from './render/andamio.ts'
import { renderAnsible } from './render/ansible.ts'
import { renderBareSsh } from './render/bare-ssh.ts'
import { renderPyinfra } from './render/pyinfra.ts'
import { applyScript, checkScript } from './render/shell.ts'
import type { Testbed } from './testbed.ts'
import { parseChildCpuSeconds, timedRun } from './timed-run.ts'
import { countOf, createWorkload, driftedFile, type Workload } from './work.ts'

const folder = useSharedFolder()
const hosts: readonly BenchHost[] = ['h1', 'h2'].map((name, index) => ({
  name,
  address: `192.0.2.${index + 1}`,
  user: 'debian',
}))

describe('the work', () => {
  it('has the given number of resources, and the larger one contains the smaller', () => {
    expect([countOf(createWorkload(20)), countOf(createWorkload(100))]).toEqual([20, 100])
    const paths = ({ files, directories }: Workload) => [...files, ...directories].map(({ path }) => path)
    expect(paths(createWorkload(100))).toEqual(expect.arrayContaining(paths(createWorkload(20))))
  })

  it('is rendered completely for every contender', () => {
    for (const work of [createWorkload(20), createWorkload(100)]) {
      const { 'andamio/role.mjs': role = '', 'andamio/lab.yaml': lab = '' } = renderAndamio(work, hosts, '/key')
      expect(role.match(/^ {6}(aptPackages|directory|file|systemdUnit|sysctl|mount)\(/gm)).toHaveLength(countOf(work))
      expect(parseInventory('lab.yaml', lab, { roleVars: {} }).hosts.map(({ name }) => name)).toEqual(['h1', 'h2'])
      const wish = { key: '/key', folder: '/stage', mitogen: '/m', collections: '/c' }
      const ansible = renderAnsible(work, hosts, wish)
      const [play] = parse(ansible['ansible/work.yaml'] ?? '')
      expect(play.tasks).toHaveLength(countOf(work))
      for (const task of play.tasks) {
        const { src } = task['ansible.builtin.copy'] ?? {}
        if (src) expect(Object.keys(ansible)).toContain(`ansible/${src}`)
      }
      // In pyinfra, a mount at boot is a separate operation.
      const deploy = renderPyinfra(work, hosts, wish)['pyinfra/deploy.py'] ?? ''
      expect(deploy.match(/^(apt|files|server|systemd)\./gm)).toHaveLength(countOf(work) + work.mounts.length)
    }
  })

  it('is rendered as valid shell scripts', () => {
    const work = createWorkload(100)
    const limit = renderBareSsh(work, hosts, { key: '/key', folder: '/stage' })
    for (const script of [
      checkScript(work),
      applyScript(work),
      undoScript(work, expectedFingerprint(work)),
      fingerprintScript(work),
    ])
      execFileSync('sh', ['-n'], { input: script })
    for (const file of ['limit/look.sh', 'limit/apply.sh']) execFileSync('sh', ['-n'], { input: limit[file] ?? '' })
  })
})

describe('the fingerprint', () => {
  const group = execFileSync('id', ['-gn'], { encoding: 'utf8' }).trim()
  const here: Workload = {
    packages: [],
    units: [],
    sysctls: [],
    mounts: [],
    directories: [{ path: join(folder, 'a b'), mode: '0750', owner: group }],
    files: ['one', "it's"].map(name => ({
      path: join(folder, 'a b', name),
      mode: '0640',
      owner: group,
      content: `${name}\n`,
    })),
  }
  const look = () => execFileSync('sh', ['-s'], { input: fingerprintScript(here), encoding: 'utf8' })

  it('matches if the work is done, and names each difference', () => {
    mkdirSync(dirname(here.files[0]?.path ?? ''), { recursive: true })
    chmodSync(join(folder, 'a b'), 0o750)
    for (const { path, content } of here.files) {
      writeFileSync(path, content)
      chmodSync(path, 0o640)
    }
    expect(differences(here, look())).toEqual([])
    appendFileSync(driftedFile(here).path, 'spoiled\n')
    expect(differences(here, look())).toEqual([expect.stringContaining(`expected "file ${driftedFile(here).path} `)])
    rmSync(driftedFile(here).path)
    expect(differences(here, look())).toHaveLength(1)
    chmodSync(join(folder, 'a b'), 0o755)
    expect(differences(here, look())).toHaveLength(2)
    expect(differences(here, '')).toHaveLength(3)
  })
})

describe('a run', () => {
  const stage = { hosts } as unknown as Testbed
  const ran = (output: string, exit = 0) => ({ output, exit, seconds: 1, cpuSeconds: 1 })
  const recap = (...counts: readonly string[]) =>
    counts.map((count, index) => `h${index + 1}   : ok=20   changed=${count}\n`).join('')
  const good = 'unreachable=0    failed=0    unknown=0'

  it('of Ansible or andamio is valid only if every host was reached and has the expected changes', () => {
    const { assertValid } = contenders.ansible
    const refuseRecap =
      (...counts: readonly string[]) =>
      () =>
        assertValid(ran(recap(...counts)), stage, 0)
    expect(refuseRecap(`0 ${good}`, `0 ${good}`)).not.toThrow()
    expect(refuseRecap(`0 ${good}`)).toThrow('unexpected result on h2')
    expect(refuseRecap(`0 ${good}`, `1 ${good}`)).toThrow('h2')
    expect(refuseRecap('0 unreachable=1 failed=0', `0 ${good}`)).toThrow('h1')
    expect(() => assertValid(ran(recap(`3 ${good}`, `4 ${good}`)), stage, 'any')).not.toThrow()
    expect(() => assertValid(ran(recap(`0 ${good}`, `0 ${good}`), 2), stage, 0)).toThrow('exit 2')
  })

  it('of andamio without a change is valid only if its one line names every host', () => {
    const check = (names: string, changed: number) => () =>
      contenders.andamio.assertValid(
        ran(`PLAY RECAP ${names} : ok=40 changed=0 unreachable=0 failed=0\n`),
        stage,
        changed,
      )
    expect(check('h1-2', 0)).not.toThrow()
    expect(check('h1-2, lab', 0)).not.toThrow()
    expect(check('h1', 0)).toThrow('unexpected result')
    expect(check('h1-2', 1)).toThrow('unexpected result')
  })

  it('of pyinfra is valid only if its total is as expected', () => {
    const { assertValid } = contenders.pyinfra
    const table = (reached: number, sum: string) =>
      ran(`${'    [192.0.2.1] Connected\n'.repeat(reached)}--> Results:\n    Grand total      44      ${sum}\n`)
    expect(() => assertValid(table(2, '-    -    44'), stage, 0)).not.toThrow()
    expect(() => assertValid(table(1, '-    -    22'), stage, 0)).toThrow('1 hosts reached')
    expect(() => assertValid(table(2, '2    -    42'), stage, 1)).not.toThrow()
    expect(() => assertValid(table(2, '2    -    42'), stage, 0)).toThrow('2 changed')
    expect(() => assertValid(table(2, '43   1     -'), stage, 'any')).toThrow('1 failed')
    expect(() => assertValid(ran(''), stage, 0)).toThrow('0 hosts reached')
    expect(() => assertValid(ran('    [192.0.2.1] Connected\n'.repeat(2)), stage, 0)).toThrow('undefined changed')
  })

  it('of the limit is valid only if all hosts match', () => {
    const { assertValid } = contenders.limit
    expect(() => assertValid(ran('all as wished\nall as wished\n'), stage)).not.toThrow()
    expect(() => assertValid(ran('differs: paths\nall as wished\n'), stage)).toThrow('on 1 hosts')
  })

  it('is measured with its processor time', async () => {
    const busy = { program: 'sh', args: ['-c', 'i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done; echo done; exit 3'] }
    const run = await timedRun({ ...busy, cwd: folder, env: process.env }, folder)
    expect([run.exit, run.output]).toEqual([3, 'done\n'])
    expect(run.cpuSeconds).toBeGreaterThan(0.02)
    expect(parseChildCpuSeconds('0m0.001s 0m0.002s\n1m2.500s 0m0.250s\n')).toBe(62.75)
  })

  it('ends with all its child processes at an interrupt', async () => {
    const slow = { program: 'sh', args: ['-c', 'echo $$; sleep 600; echo survived'], cwd: folder, env: process.env }
    const interrupt = new AbortController()
    const run = timedRun(slow, folder, interrupt.signal)
    const output = () => readFileSync(join(folder, 'output'), 'utf8')
    await vi.waitFor(() => expect(output()).toMatch(/^\d+\n$/))
    const reason = new Error('interrupted')
    interrupt.abort(reason)
    await expect(run).rejects.toBe(reason)
    expect(() => process.kill(Number.parseInt(output(), 10), 0)).toThrow('ESRCH')
    expect(output()).not.toContain('survived')
    await expect(timedRun(slow, folder, interrupt.signal)).rejects.toBe(reason)
  })
})
