/** What Helm, kustomize and Compose can do for a submission, as root and as an ordinary user. Needs root. */
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { sh } from '../../engine/shell/sh.ts'
import { type Files, write, writeFiles, writeProgram } from '../../engine/testing/files.ts'
import { runScript, useOrdinaryUser } from '../support/ordinary-user.ts'

const user = useOrdinaryUser([], 'teacher')
const at = (...path: readonly string[]): string => join(user.home, ...path)

beforeAll(async () => {
  write(at('marker'), 'marker')
  // CI has them in root's home.
  await runScript([], sh`mkdir ${at('real')}; cp $(which helm kubectl docker-compose) ${at('real')}`)
})

/** The real `init` and `up --check`, without a lab. A submission that gets a plan has the note `planned`. */
const gradeScript = `
import { gradeClass } from './course/commands/grade/class/class.ts'
import { runCommand } from './course/commands/grade/class/commands.ts'
import { parseRubric } from './course/commands/grade/rubric.ts'
const [, submissions, out] = process.argv
const rubric = parseRubric('shop.yaml', 'name: shop\\nchecks: [{ id: web, points: 1, get: cm/web }]')
async function run(args, options) {
  if (args.includes('--check')) return { exit: 2, failures: [], events: [] }
  const outcome = await runCommand(args.map(arg => (arg === '--yes' ? '--check' : arg)), options)
  if (outcome.exit === 2) throw new Error('planned')
  return outcome
}
const settings = { inventory: 'single', gradeArgs: [], limitSeconds: 300, signal: new AbortController().signal }
console.log((await gradeClass({ ...settings, rubric, submissions, out, run, progress: console.log })).summary)`

let classes = 0

/** Returns the output, and then all logs. */
function grade(within: readonly string[], files: Files, programs = at('real')): Promise<string> {
  const [submissions, out] = [at(`class-${++classes}`), at(`Prácticas ${classes}`)]
  writeFiles(submissions, files)
  return runScript(
    within,
    sh`umask 077
export PATH=${programs}:$PATH XDG_STATE_HOME=${`${out}.state`} HELM_PLUGINS=${at('plugins')} TEACHER_NOTE=marker
export ANDAMIO_NO_REGISTRY_CHECK=1 ANDAMIO_DOWNLOADS=off
node --input-type=module --eval ${gradeScript} ${submissions} ${out}; cat ${out}/*/log.txt`,
  )
}

const web = 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: web }\n'
const chart = (student: string, template = web, more = ''): Files => ({
  [`${student}/Chart.yaml`]: `apiVersion: v2\nname: shop\nversion: 0.1.0\n${more}`,
  [`${student}/templates/web.yaml`]: template,
})
const oneOfEach = {
  ...chart('helm'),
  'kustomize/kustomization.yaml': 'resources: [web.yaml]',
  'kustomize/web.yaml': web,
  'compose/compose.yaml': 'services: { web: { image: nginx } }',
}

describe.each([
  ['root', []],
  ['user', user.within],
])('as %s', (_, within) => {
  test('a script in place of each renderer sees only the copy', async () => {
    const attempts = {
      'read-the-copy': `find ${user.home} -path '*/files/*.yaml' | grep .`,
      'read-a-marker': `cat ${at('marker')} || cat /proc/1/root${at('marker')}`,
      'see-a-classmate': `ls -d ${user.home}/class-*`,
      'read-a-variable': 'grep -aqE "TEACHER_NOTE[=]|HELM_PLUGINS[=]" /proc/*/environ',
      'reach-loopback': `bash -c ': </dev/tcp/127.0.0.1/${await listen(createServer())}'`,
      'write-gigabytes': 'fallocate -l 2G "$HOME/large"',
    }
    const lines = Object.entries(attempts).map(([what, test]) => `(${test}) >/dev/null 2>&1 && can="$can ${what}"`)
    const names = ['docker-compose', 'helm', 'kustomize']
    const version = 'case "$*" in version | *--help) echo v5.0 --no-env-resolution; exit; esac'
    for (const name of names)
      writeProgram(at('scripts'), name, [version, ...lines, `echo "<${name}$can>" >&2; exit 1`].join('\n'))
    const output = await grade(within, oneOfEach, at('scripts'))
    expect([...new Set(output.match(/<[\w -]+>/g))], output).toEqual(names.map(name => `<${name} read-the-copy>`))
  })
})

test('the real programs render, after charts that need gigabytes or print too much', async () => {
  const output = await grade(user.within, {
    ...chart('ana', '{{ range until 9000 }}{{ repeat 1000000 "x" }}{{ end }}'),
    ...chart('ben', `${web}# {{ repeat 17000000 "x" }}`),
    ...oneOfEach,
  })
  expect(output.match(/^\w+: not graded.*/gm), output).toEqual([
    'ana: not graded; helm needs more than the limit of 1 GiB of memory',
    'ben: not graded; helm printed more than the limit of 16 MiB',
    ...['compose', 'helm', 'kustomize'].map(name => `${name}: not graded; planned`),
  ])
})

test('a chart that never finishes ends after a minute, and the next is graded', async () => {
  const endless = '{{ $all := until 99999 }}{{ range $all }}{{ range $all }}{{ range $all }}{{ end }}{{ end }}{{ end }}'
  const output = await grade(user.within, { ...chart('ana', endless), 'ben/web.yaml': web })
  expect(output).toContain('ana: not graded; helm ran past the limit of 60 s\nben: not graded; planned')
  expect(user.listProcesses().map(pid => readFileSync(`/proc/${pid}/comm`, 'utf8'))).not.toContain('helm\n')
})

test('without the sandbox, the teacher is told first, and only plain manifests are graded', async () => {
  writeProgram(at('broken'), 'pivot_root', 'echo pivot_root: not found >&2; exit 127')
  for (const name of ['docker-compose', 'helm', 'kustomize']) writeProgram(at('broken'), name, `touch ${at('ran')}`)
  const output = await grade(user.within, { ...oneOfEach, 'plain/web.yaml': web }, at('broken'))
  expect(existsSync(at('ran'))).toBe(false)
  expect(output).toMatch(/^warning: the sandbox does not work on this machine \(pivot_root: not found\)/)
  expect(output.match(/^\w+: not graded.*/gm), output).toEqual([
    ...['compose', 'helm', 'kustomize'].map(name => expect.stringMatching(`^${name}: .*${name} was not run`)),
    'plain: not graded; planned',
  ])
})

test("none of the teacher's plugins starts", async () => {
  writeProgram(at('plugins/notes'), 'get.sh', `touch ${at('plugin-ran')}; exit 1`)
  const plugin = 'name: notes\nversion: 0.1.0\ndownloaders: [{ command: get.sh, protocols: [notes] }]'
  write(at('plugins/notes/plugin.yaml'), plugin)
  const dependency = 'dependencies: [{ name: part, version: 0.1.0, repository: "notes://shelf" }]'
  const files = { ...chart('ana', web, dependency), ...chart('ben') }
  const output = await grade(user.within, files)
  expect(existsSync(at('plugin-ran'))).toBe(false)
  expect(output).toMatch(/^ana: not graded; .* no HTTP, HTTPS or OCI repository\nben: not graded; planned$/m)
})

test("a dependency comes from a repository on the teacher's network, but not from loopback", async () => {
  writeFiles(at('shelf'), chart('shop', web.replace('web', 'from-shelf')))
  const serve = sh`ip link set lo up; ip address add 192.0.2.1/32 dev lo
(cd ${at('shelf')}; helm package shop; helm repo index .) >/dev/null
python3 -m http.server --directory ${at('shelf')} 80 >/dev/null 2>&1 &
trap "kill $!" EXIT
curl -so /dev/null --noproxy '*' --retry 20 --retry-delay 1 --retry-connrefused http://192.0.2.1/
no_proxy='*' "$@"`
  const from = (host: string) => `dependencies: [{ name: shop, version: 0.1.0, repository: "http://${host}" }]`
  const files = { ...chart('ana', '', from('127.0.0.1')), ...chart('ben', '', from('192.0.2.1')) }
  const output = await grade(['unshare', '--net', 'sh', '-euc', serve, 'sh', ...user.within], files)
  expect(output).toMatch(/^ana: not graded; .*helm pull failed.*\nben: not graded; planned$/m)
})
