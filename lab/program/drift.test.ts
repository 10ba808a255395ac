import { chmod, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { play } from '../../engine/play/plays/play.ts'
import { defineRole } from '../../engine/play/roles/role.ts'
import { onOperator, type Resource, unknown } from '../../engine/resource/resource.ts'
import { operatorFile } from '../../engine/resources/operator-file.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { thisMachine } from '../steps/access/credentials.ts'
import { eventsOf } from '../testing/events-of.ts'
import { runInProcess } from '../testing/in-process.ts'

type Any = Resource<never, undefined>

const folder = useEmptyFolder()
const path = (name: string) => join(folder, name)
beforeEach(async () => {
  const hosts = '  cp: { groups: [control-plane], address: 192.0.2.1 }\n'
  await writeFile(path('lab.yaml'), `lab: drifting\nprovider: static\nhosts:\n${hosts}`)
  await writeFile(path('a'), 'as it was', { mode: 0o600 })
})

const unknownResource: Any = {
  kind: 'late',
  id: 'x',
  diff: () => [],
  apply: async () => undefined,
  probe: onOperator(async () => unknown('until it is started')),
}

async function drift(args: readonly string[], resources: readonly Any[] = [], env: Record<string, string> = {}) {
  const file = operatorFile(path('a'), 'as it was') as unknown as Any
  const role = defineRole({ name: 'files', summary: '', vars: {}, resources: () => [file, ...resources] })
  const steps = () => [play('Write files', { on: thisMachine, roles: [role] })]
  const all = { XDG_STATE_HOME: path('state'), HOME: folder, ...env }
  const { exit, stdout, stderr } = await runInProcess('drift', ['--inventory', path('lab.yaml'), ...args], all, steps)
  return { exit, stdout: stdout.replaceAll(folder, '').replace(/\d+\.\d s/, 'N s'), stderr }
}

it('exits with 0 and two lines, or none with --quiet, if nothing differs', async () => {
  expect(await drift([])).toEqual({
    exit: 0,
    stdout: expect.stringMatching(
      /^drift {2}lab drifting - .*lab\.yaml\nNothing differs: 1 resource checked in N s\.\n$/,
    ),
    stderr: '',
  })
  expect(await drift(['--quiet'])).toEqual({ exit: 0, stdout: '', stderr: '' })
})

it('exits with 2 and one line per difference, and changes nothing', async () => {
  await writeFile(path('a'), 'changed by hand')
  await chmod(path('a'), 0o644)
  const { exit, stdout } = await drift(['--quiet'], [unknownResource])
  expect(exit).toBe(2)
  expect(stdout).toContain(`
  host  what: actual -> desired, + missing, - extra
  lab   files: operator-file /a  content changed, mode 0644 -> 0600
  lab   files: late x  not known: until it is started
1 resource differs on lab, 1 resource not known: 2 resources checked in N s.
To see more: npx zx playbooks/up.mjs --inventory /lab.yaml --check --diff
To fix the drift: npx zx playbooks/up.mjs --inventory /lab.yaml
`)
  expect(await readFile(path('a'), 'utf8')).toBe('changed by hand')
})

it('suggests a repair limited to the hosts that it checked', async () => {
  await writeFile(path('a'), 'changed by hand', { mode: 0o644 })
  const { stdout } = await drift(['--limit', 'cp'])
  expect(stdout).toMatch(/To fix the drift: .*up\.mjs --inventory \/lab\.yaml --limit cp$/m)
})

it('does not count unknown resources as unchanged', async () => {
  expect(await drift([], [unknownResource])).toMatchObject({
    exit: 2,
    stdout: expect.stringContaining('Nothing differs, 1 resource not known'),
  })
})

it('reports unknown resources of a host with the same cause once', async () => {
  const { stdout } = await drift(
    [],
    [unknownResource, { ...unknownResource, id: 'y' }, { ...unknownResource, id: 'z' }],
  )
  expect(stdout).toContain(
    '\n  lab   3 resources not known: until it is started\nNothing differs, 3 resources not known: ',
  )
})

it('is a failure for JUnit, an annotation and a table for GitHub, and events for programs', async () => {
  await writeFile(path('a'), 'changed | by hand', { mode: 0o600 })
  const env = { GITHUB_ACTIONS: 'true', GITHUB_STEP_SUMMARY: path('summary.md') }
  const { exit, stdout, stderr } = await drift(['--json', '--junit', path('drift.xml')], [], env)
  expect(exit).toBe(2)
  expect(await readFile(path('drift.xml'), 'utf8')).toMatch(
    /tests="1" failures="1"[\s\S]*<failure message="operator-file \S+ differs: content changed" type="drift">lab, files/,
  )
  expect(stderr).toMatch(/^::error title=drift::operator-file \S+ differs: content changed%0Alab, files$/m)
  expect(await readFile(path('summary.md'), 'utf8')).toMatch(
    /^### drift {2}lab drifting.*\n\n\| Host \| What \| Differs: actual -> desired, [^|]*\|\n\|---\|---\|---\|\n\| lab \| operator-file \S+ \| content changed \|\n/,
  )
  const events = eventsOf(stdout)
  expect(events.at(-1)).toMatchObject({ type: 'run.end', exit: 2 })
  expect(events.find(({ type }) => type === 'resource.end')).not.toHaveProperty('failure')
})

it('reports what prevents the check', async () => {
  const failing: Any = {
    ...unknownResource,
    diff: () => [{ attribute: 'a', before: 1, after: 2 }],
    probe: onOperator(async () => ({ is: 'absent' })),
  }
  const refuse = () => new AndamioError({ code: 'c', message: 'it cannot come' }).failure
  const { exit, stdout } = await drift(['--quiet'], [{ ...failing, refuse }])
  expect(exit).toBe(70)
  expect(stdout).toContain('it cannot come')
  expect(stdout).toMatch(
    /\nNothing that was checked differs: 2 resources checked in .*; 1 failure, so not everything was checked\.\n/,
  )
  const further = await drift(
    [],
    [
      { ...failing, refuse, goesOn: () => true },
      { ...unknownResource, id: 'y' },
    ],
  )
  expect(further.exit).toBe(70)
  expect(further.stdout).toMatch(/, 1 resource not known: 3 resources checked in .*; 1 failure\.\n/)
})

it('has no option to apply changes', async () => {
  expect(await drift(['--yes'])).toMatchObject({ exit: 64, stderr: expect.stringContaining("unknown option '--yes'") })
})
