// Copied into a user's project. Runs a playbook of the installed package for each message, and answers with its exit
// status. One process serves all runs, because starting Node would take most of their time.
import { defineRole, playbook, resources as r } from 'andamio'

/** @typedef {{ subject: string, version: number, download: { url: string, sha256: string } }} Order */

const folder = process.cwd()

/**
 * Removes the release, may meet a fault, and writes the new one. An even version satisfies its guard too early.
 * @param {number} version
 */
const install = (version, name = 'app') => r.sh`cd ${folder}; echo began ${name} ${version} >>log
echo half >${name}; ${version % 2 ? 'true' : 'false'} || echo ${version} >mark
. ./hook; echo ${version} >${name}; echo ${version} >mark; echo succeeded ${name} ${version} >>log`

/** @type {(host: string, want: string) => import('andamio').ResourceList[number]} */
const setState = (host, want) =>
  r.command({
    id: `${host} ${want}`,
    cwd: folder,
    get: `read -r state <${host}.state; echo $state`,
    want,
    run: `echo ${want} >${host}.state; grep -q in a.state b.state || touch outage`,
  })

/** @type {Record<string, (order: Order, host: string) => import('andamio').ResourceList>} */
const subjects = {
  freshAfter: ({ version }) => [r.command({ id: 'install', run: install(version), freshAfter: [] })],
  get: ({ version }) => [
    r.command({ id: 'install', run: install(version), cwd: folder, get: 'cat mark', want: version }),
  ],
  done: ({ version }) => [
    r.command({ id: 'install', run: install(version), cwd: folder, done: `grep -qx ${version} mark`, reason: '' }),
  ],
  fetchFile: ({ version }) => [
    r.command({ id: 'dump', run: install(version, `dump${version}`), creates: `${folder}/dump${version}` }),
    r.fetchFile({ from: `${folder}/dump${version}`, into: folder, name: 'app' }),
  ],
  archive: ({ download }) => [r.archive({ ...download, path: `${folder}/tree` })],
  local: () => r.folder({ path: `${folder}/tree`, from: 'dist', prune: true }),
  around: ({ version }, host) =>
    r.around([r.command({ id: `install ${host}`, run: install(version, host), freshAfter: [] })], {
      on: 'a',
      before: [setState(host, 'out')],
      afterwards: [setState(host, 'in')],
    }),
}

// A failed playbook would end the process.
Object.assign(process, { exit: () => undefined })

process.on('message', async (/** @type {Order} */ order) => {
  const { subject, version } = order
  const role = defineRole({ name: subject, resources: (_, { host }) => subjects[subject]?.(order, host) ?? [] })
  const env = { SCRIPT: `rm -rf dist; mkdir dist; touch dist/only${version}; ${install(version, 'dist/app')}` }
  await playbook('driver', { summary: 'Deploys one version.' }, ({ local, play }) => [
    subject === 'local' ? local('Build', { sources: ['hook'], creates: 'dist', env }, $ => $`eval "$SCRIPT"`) : [],
    play('Deploy', { on: subject === 'around' ? 'all' : 'a', roles: [role], serial: 1 }),
  ])
  process.stdout.write(`${JSON.stringify({ type: 'exit', exit: process.exitCode })}\n`)
})
