/**
 * `init` on a terminal, and `up --check`, on labelled public projects, unchanged and without a network. It prints each
 * entry and each finding, and counts the right entries and the false findings. Needs root, and no lab.
 * npm run e2e -- projects FOLDER      with a Git clone at OWNER/NAME for each of support/apps/public-projects.ts
 */

import assert from 'node:assert'
import { spawnSync } from 'node:child_process'
import { globSync, mkdtempSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { test } from 'vitest'
import type { AppEntry } from '../../engine/inventory/app-entry.ts'
import { parseInventory } from '../../engine/inventory/parse.ts'
import type { Event } from '../../engine/report/events.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { podSpecOf } from '../../kube/manifest/references.ts'
import { readApps } from '../../lab/apps/read/app.ts'
import { identify } from '../../lab/apps/read/manifest-search.ts'
import { answerOnTerminal } from '../../lab/testing/init-terminal.ts'
import { answerAs, checkOut, type PublicProject, publicProjects } from '../support/apps/public-projects.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'

suiteNeeds('root', 'script', 'git', 'helm', 'kustomize', 'docker-compose')

const [clones] = process.argv.slice(2)
const scratch = useSharedFolder()
const andamio = ['unshare', '--net', process.execPath, join(project, 'playbooks/lib/cli.mjs')] as const

/** The objects that the entries deploy, without what the lab makes of `replace` and `secrets`, and their builds. */
async function deploy(file: string, entries: Readonly<Record<string, AppEntry>>) {
  const plain = Object.entries(entries).map(([name, { replace, broker, secrets, configMaps, ...entry }]) => [
    name,
    entry,
  ])
  const apps = await readApps({ apps: Object.fromEntries(plain), file, groups: new Map() })
  const documents = apps.flatMap(({ documents, entry }) => documents.map(({ object }) => ({ object, entry })))
  return {
    objects: new Map(documents.map(({ object, entry }) => [`${entry.namespace} ${identify(object)}`, object])),
    builds: apps
      .flatMap(({ builds }) => Object.values(builds))
      .filter(build => 'dockerfile' in build)
      .filter(({ dockerfile }) => !dockerfile.endsWith('/k8s/depends-on.Dockerfile')),
  }
}

async function isRight({ entries = [], workloads, builds }: PublicProject, file: string): Promise<boolean> {
  const folder = dirname(file)
  const { apps = {} } = parseInventory(file, readFileSync(file, 'utf8'), { roleVars: {} })
  const drafted = await deploy(file, apps)
  const built = drafted.builds.map(build => (build.folder === dirname(build.dockerfile) ? build.dockerfile : folder))
  if (!isDeepStrictEqual(new Set(built.map(path => relative(folder, path))), new Set(builds))) return false
  const running = [...drafted.objects.values()].filter(podSpecOf).map(each => `${each.kind}/${each.metadata.name}`)
  if (workloads) return isDeepStrictEqual(running.sort(), workloads)
  const [[name, { images }] = ['app', {}]] = Object.entries(apps)
  for (const entry of entries) {
    const manifests = entry.manifests && globSync([...entry.manifests], { cwd: folder }).sort()
    const meant = await deploy(file, { [name]: { ...entry, manifests, images } })
    if (meant.objects.size > 0 && isDeepStrictEqual(meant.objects, drafted.objects)) return true
  }
  return false
}

/** The mistakes and warnings of the plan. */
function plan(options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }): readonly string[] {
  const [program, ...args] = [...andamio, 'up', '--check', '--json']
  const { status, stdout, stderr } = spawnSync(program, args, { ...options, encoding: 'utf8', maxBuffer: 2 ** 26 })
  assert(status === 2 || status === 64, stderr)
  const events = stdout.split('\n').flatMap(line => (line ? [JSON.parse(line) as Event] : []))
  const notices = events.filter(event => event.type === 'notice')
  for (const { entry, text } of notices) if (entry?.kind === 'summary' && entry.key.startsWith('app ')) say(text)
  return [...notices.flatMap(({ finding, text }) => (finding ? text : [])), ...(status === 64 ? [stderr + stdout] : [])]
}

async function tryProject(label: PublicProject, from: string) {
  const cwd = checkOut(label, from, mkdtempSync(join(scratch, 'project-')))
  const options = { cwd, env: { ...process.env, XDG_STATE_HOME: scratch } }
  const init = await answerOnTerminal([...andamio, 'init', '--from', 'local'], options, answerAs(label))
  say(`${label.repository}\n${init.screen.split('\nSee the plan:')[0]}`)
  if (init.exit !== 0) return { isRight: false, truths: [] }
  const findings = [...(init.screen.match(/^warning: .*/gm) ?? []), ...plan(options)]
  const truths = findings.map(text => label.findings?.some(part => text.includes(part)) ?? false)
  for (const [index, text] of findings.entries()) say(`${truths[index] ? 'true' : 'FALSE'}: ${text}`)
  const result = { isRight: init.questions.length <= 3 && (await isRight(label, join(cwd, 'andamio.yaml'))), truths }
  say(`${result.isRight ? 'right' : 'WRONG'}: ${label.repository}, after ${init.questions.length} of 3 questions\n`)
  return result
}

test('public projects get the entry that their authors mean, and few false findings', async () => {
  assert(clones, 'a folder with the clones is given')
  const results = []
  for (const label of publicProjects) results.push(await tryProject(label, resolve(clones)))
  const truths = results.flatMap(({ truths }) => truths)
  figure(`right entries of ${results.length}`, results.filter(({ isRight }) => isRight).length, { atLeast: 18 }, '')
  const atMost = Math.floor(truths.length / 10)
  figure(`false findings of ${truths.length}`, truths.filter(isTrue => !isTrue).length, { atMost }, '')
})
