/**
 * The failure paths of users' roles, with the installed package on native hosts, Redis and HAProxy. Needs root.
 * Argument: a commit whose package is tested instead.
 */
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { guideFiles } from '../support/ansible/guide.ts'
import { say } from '../support/log.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { project } from '../support/run-playbook.ts'
import { createProjectOf } from '../support/steps/release.ts'

const [{ hosts, sshConfig, remove }, user] = await Promise.all([
  startNativeHosts(['lb', 'h1', 'h2']),
  createProjectOf(process.argv[2]),
])
afterAll(remove)
afterAll(user.remove)
const [lb, h1 = lb, h2 = lb] = hosts
const { run, changes } = user
const [up, drift, site] = ['andamio up -i lab.yaml', 'andamio drift -i lab.yaml', 'node site.mjs -i lab.yaml']
const patiently = { timeout: 120_000, interval: 250 }

const imports = "import { defineRole, playbook, resources as r, Secret } from 'andamio'"
const roleOf = (name: string, list: string) =>
  `defineRole({ name: '${name}', summary: '', vars: { v: '1' }, resources: ({ v }, { host, lab }) => [${list}] })`
const inventoryOf = (roles: string) => `lab: steps
provider: static
static: { sshConfig: ${JSON.stringify(sshConfig)} }
hosts: { lb: {}, "h[1:2]": { groups: [web] } }
groups: { web: {} }
roles: [${roles}]
`
const writeRole = (name: string, list: string) =>
  user.write(`${name}.mjs`, `${imports}\nexport default ${roleOf(name, list)}`)

/** Gives h1 the role `app`, with the variable `v`. */
async function useRole(list: string): Promise<void> {
  await writeRole('app', list)
  await user.write('lab.yaml', inventoryOf('{ role: ./app.mjs, on: h1 }'))
}

async function usePlaybook(steps: readonly string[]): Promise<void> {
  await user.write('lab.yaml', inventoryOf(''))
  await user.write('site.mjs', `${imports}\nawait playbook('site', { summary: '' }, ({ local, play }) => [${steps}])`)
}
const playOf = (name: string, list: string) => `play('${name}', { on: 'h1', roles: [${roleOf(name, list)}] })`
const accept = (output: string) => h1.sh(/echo done .*/.exec(output)?.[0] ?? 'false')
const databases = (id: string) =>
  ['shop', 'blog'].map(name =>
    playOf(name, `r.command({ id: '${id}', run: 'echo empty >/srv/${name}', freshAfter: [] })`),
  )
const build = [
  "local('Build', { sources: ['src'], creates: 'dist' }, $ => $`rm -rf dist; cp -r src dist; echo production >dist/mode`)",
  playOf('upload', "r.folder({ path: '/srv/built', from: 'dist' })"),
]

describe('a command', () => {
  test('that failed halfway is drift, and its rollback runs', async () => {
    await useRole(
      `r.command({ id: 'install', env: { v }, run: 'rm -f /srv/app; test $v = 1; echo $v >/srv/app', freshAfter: [] })`,
    )
    await run(up)
    await run(`${up} --var app.v=2`, 70)
    for (const line of [drift, `${up} --check`]) await run(line, 2, 'unfinished')
    await run(up)
    expect(await h1.sh('cat /srv/app')).toBe('1')
  })

  test('that timed out does not replace a backup by half a dump', async () => {
    await useRole(`r.command({ id: 'dump', run: '(echo begin; [ ! -e /srv/slow ] || sleep 60; echo end) >/srv/dump' + v, creates: '/srv/dump' + v, timeoutSeconds: 4 }),
r.fetchFile({ from: '/srv/dump' + v, into: 'backup', name: 'latest' })`)
    await run(up)
    await h1.sh('touch /srv/slow')
    await run(`${up} --var app.v=2`, 70, 'timed out')
    for (const line of [up, drift]) say(await run(`${line} --var app.v=2`, 70, 'delete /srv/dump2', 'echo done'))
    expect(await run('cat backup/latest')).toBe('begin\nend\n')
    await h1.sh('rm /srv/slow /srv/dump2')
    expect(await changes(`${up} --var app.v=2`)).toEqual(['h1 command dump'])
  })

  test('runs once although another role has its id', async () => {
    await usePlaybook(databases('create the database'))
    await run(site)
    expect(await changes(site)).toEqual([])
  })

  test('that succeeds after its connection was lost is awaited, and not repeated', async () => {
    await useRole(`r.command({ id: 'migrate', freshAfter: [],
run: 'echo ran >>/srv/migrated; until [ -e /srv/go ]; do seq 2000; sleep 0.2; done' })`)
    const lost = run(up, 69)
    await h1.sh('until [ -e /srv/migrated ]; do sleep 0.1; done; kill $(pgrep -u debian -x sshd)')
    await lost
    const next = run(`${up} --json >events`)
    await expect
      .poll(() => run('cat events; :'), patiently)
      .toContain('an earlier run')
      .finally(() => h1.sh('touch /srv/go'))
    await next
    expect(await h1.sh('cat /srv/migrated')).toBe('ran')
  })

  test('that reboots its host does so once', async () => {
    await useRole(
      "r.command({ id: 'boot', run: 'echo ran >>/srv/boots; touch /run/old; reboot; sleep 60', freshAfter: [] })",
    )
    await run(`! ${up}`)
    await expect.poll(() => h1.sh('[ ! -e /run/old ] && [ ! -e /run/nologin ] && echo up'), patiently).toBe('up')
    await accept(await run(up, 70, 'as after a reboot', 'echo again'))
    expect([await changes(up), await h1.sh('cat /srv/boots')]).toEqual([[], 'ran'])
  })

  test('does not start on a full disk, and is recorded if it fills the disk itself', async () => {
    const records = '/var/lib/andamio/ran'
    const fill = `cat /dev/zero >${records}/filler || :`
    await h1.sh(`mkdir -p ${records}; mount -t tmpfs -o size=64k small ${records}; ${fill}`)
    onTestFinished(async () => void (await h1.sh(`umount ${records}`)))
    await useRole(`r.command({ id: 'fill', run: 'echo ran >>/srv/fills; ${fill}', freshAfter: [] })`)
    await run(up, 70, 'was not started', 'No space left')
    await h1.sh(`rm ${records}/filler`)
    await run(up)
    expect([await changes(up), await h1.sh('cat /srv/fills')]).toEqual([[], 'ran'])
  })
})

describe('guards and waits', () => {
  test('a guard logs in to Redis', async () => {
    await h1.sh(`apt-get install -qq --no-install-recommends redis-server; systemctl start redis-server
redis-cli set orders 4711; redis-cli config set requirepass examplepass123`)
    const common = "env: { REDISCLI_AUTH: new Secret('examplepass123') }, run: 'redis-cli set orders 0'"
    await useRole(`r.command({ id: 'get', ${common}, get: 'redis-cli exists orders', want: 1 }),
r.command({ id: 'done', ${common}, done: 'redis-cli exists orders | grep -qx 1' })`)
    await run(up)
    expect(await h1.sh('redis-cli -a examplepass123 get orders')).toBe('4711')
  })

  test.each([
    ["r.command({ id: 'get', env, run: ':', get: 'echo is $PW', want: 1 })", 2],
    ["r.command({ id: 'done', env, run: ':', done: 'set -x; echo is $PW >&2; exit 9' })", 3],
    ["r.waitFor({ id: 'wait', env, script: 'echo is $PW; false', limitSeconds: 0, next: '' })", 2],
  ])('a secret that it prints is in no output, plan or log: %s', async (resource, exit) => {
    await useRole(resource.replace('env', "env: { PW: new Secret('examplepass123') }"))
    const outputs = [
      await run(`${up} --check --diff --json --out plan.json --exec-log check.log`, exit),
      await run(`${up} --verbose --exec-log run.log --html run.html`, 70, 'is ***'),
      await run('cat plan.json check.log run.log run.html'),
      await h1.sh('journalctl --no-pager; grep -r . /var/lib/andamio'),
    ].join()
    expect(outputs).not.toContain('examplepass')
    expect(outputs).not.toContain(btoa('export PW=examplepass').slice(0, 24))
  })

  const server = (port: number) =>
    `r.systemdUnit({ name: 'slow${port}', running: true, unitFile: '[Service]\\nExecStart=sh -c "sleep 3; exec python3 -m http.server -d /mnt ${port}"\\n' })`
  const wait = (options: string) => `r.waitFor({ id: 'health', limitSeconds: 60, next: '', ${options} })`

  test.each([
    ['curl', server(8035), "script: 'curl -fsS 127.0.0.1:8035'"],
    ['a late address', server(8036), `env: { PORT: 8036 }, script: r.text\`curl -fsS \${lab.addressOf(host)}:$PORT\``],
    [
      'systemctl',
      "r.command({ id: 'later', run: 'systemd-run -u later --on-active=3 --timer-property=AccuracySec=1 sleep 1d', freshAfter: [] })",
      "script: 'systemctl is-active later'",
    ],
    ['a script that hangs', 'false', "script: '[ -e /run/hung ] || { touch /run/hung; sleep 600; }'"],
  ])('waits for %s', async (_, start, options) => {
    await useRole(`${start}, ${wait(options)}`)
    expect(await changes(up)).toContain('h1 wait health')
  })

  test('does not wait for a missing program', async () => {
    await useRole(wait("script: 'pg_isready'"))
    await run(up, 70, 'A program is missing', 'pg_isready')
  })
})

describe('local files', () => {
  test('a build that was made by hand is not deployed', async () => {
    await usePlaybook(build)
    await user.write('src/page', 'one')
    await run(`${site} && echo debug >dist/mode && ${site}`)
    expect(await h1.sh('cat /srv/built/mode')).toBe('production')
  })

  test('a plan is refused after an edit of the sources', async () => {
    await usePlaybook(build)
    await user.write('src/page', 'two')
    await run(`${site} --check --out plan.json`, 3)
    await run('printf three >src/page; node site.mjs --plan plan.json', 70, 'out of date', 'sources')
    await run('printf two >src/page; node site.mjs --plan plan.json')
    expect(await h1.sh('cat /srv/built/page')).toBe('two')
  })

  const fetching = (into: string) =>
    `r.file({ path: '/srv/made', content: v }), r.fetchFile({ from: '/srv/made', into: '${into}' })`

  test.each([h2, h1])(
    'a role on $name after a pending fetch is unknown, and the plan finishes',
    async ({ name, sh }) => {
      await writeRole('get', fetching(name))
      await writeRole('put', `r.folder({ path: '/srv/put', from: '${name}' })`)
      await user.write(
        'lab.yaml',
        inventoryOf(`{ role: ./get.mjs, on: h1 }, { role: ./put.mjs, on: ${name}, after: get }`),
      )
      for (const version of ['one', 'two']) {
        await run(`${up} --var get.v=${version} --check --out plan.json`, 3, 'earlier fetchFile')
        await run('andamio up --plan plan.json')
        expect(await sh('cat /srv/put/made')).toBe(version)
      }
    },
  )

  test('so does a plan with a local step whose sources are fetched', async () => {
    for (const version of ['one', 'two']) {
      const copy = "local('Copy', { sources: ['in'], creates: 'out' }, $ => $`cp in/made out`)"
      await usePlaybook([playOf('get', fetching('in').replace('content: v', `content: '${version}'`)), copy])
      await run(`${site} --check --out plan.json; node site.mjs --plan plan.json`)
      expect(await run('cat out')).toBe(version)
    }
  })

  test('a folder is pruned as planned, but not from an empty or a missing source', async () => {
    await useRole("r.folder({ path: '/srv/pruned', from: 'public', prune: true })")
    await run(`mkdir public; touch public/old public/new; ${up}`)
    say(await run(`rm public/old; ${up} --check --out plan.json`, 2, 'old'))
    await run('andamio up --plan plan.json')
    say(await run(`rm public/new; ${up}`, 70, 'has no files'))
    await run(`rmdir public; ${up}`, 70, 'no such file')
    expect(await h1.sh('ls /srv/pruned')).toBe('new')
  })
})

test('always: a dump is fetched and deleted in every run, and is no drift', async () => {
  await useRole(`r.command({ id: 'dump', run: 'date +%N >/srv/temporary', always: true }),
r.fetchFile({ from: '/srv/temporary', into: 'backup' }), r.fileAbsent('/srv/temporary')`)
  expect(await changes(up)).toHaveLength(3)
  await run(`${up} --check --out plan.json`, 3)
  expect(await changes('andamio up --plan plan.json')).toHaveLength(3)
  await run(drift)
})

test('always: a local step runs every time', async () => {
  await usePlaybook(["local('Smoke test', { always: true }, $ => $`printf x >>smoked`)"])
  await run(`${site} && ${site}`)
  expect(await run('cat smoked')).toBe('xx')
})

test('the types accept a role without a summary, and an exported function that returns a resource', async () => {
  await user.write(
    'typed.ts',
    `${imports}
export const motd = () => r.file({ path: '/etc/motd', content: '' })
export const smoke = () => r.around([r.command({ id: 'smoke', run: ':', always: true })], { on: 'lb', before: [], afterwards: [] })
export default defineRole({ name: 'typed', resources: () => [motd(), smoke()] })`,
  )
  const tsc = join(project, 'node_modules/.bin/tsc')
  await run(sh`mkdir typed; mv typed.ts typed; cd typed; ${tsc} --init && ${tsc}`)
})

test('a bind mount converges, and follows its source', async () => {
  await h1.sh('cd /srv; mkdir from1 from2; mount -t tmpfs other from2; touch from1/1 from2/2')
  await useRole("r.mount({ what: '/srv/from' + v, where: '/srv/bound', type: 'none', options: ['bind'] })")
  for (const version of ['1', '2']) {
    await run(`${up} --var app.v=${version} && ${drift} --var app.v=${version}`)
    expect(await h1.sh('ls /srv/bound')).toBe(version)
  }
})

test('behind HAProxy, no request fails during a release that fails on the second server, and its rollback', async () => {
  for (const name of ['balancer.mjs', 'haproxy.cfg']) await user.write(name, guideFiles[name] ?? '')
  const breaking = "$&\n    if (release === '2' && host === 'h2') release = 'broken'"
  await user.write('web.mjs', guideFiles['web.mjs']?.replace('{ host }) {', breaking) ?? '')
  await user.write('lab.yaml', inventoryOf('{ role: ./balancer.mjs, on: lb }, { role: ./web.mjs, on: web, serial: 1 }'))
  await run(up)
  const request = () =>
    new Promise<string>(resolve => {
      get({ host: lb.address, agent: false }, response => resolve(text(response))).on('error', ({ message }) =>
        resolve(message),
      )
    })
  const answers: string[] = []
  let isOver = false
  const client = (async () => {
    while (!isOver) answers.push((await request()).trim())
  })()
  try {
    await run(`${up} --var web.release=2`, 70, 'h2 did not finish')
    say(await run(up))
  } finally {
    isOver = true
    await client
  }
  say(`${answers.length} requests, ${answers.filter(answer => !/^release \d$/.test(answer)).length} failed`)
  expect([...new Set(answers)].sort()).toEqual(['release 1', 'release 2'])
  await run(drift)
})

test('what 0.6.0 has converged needs nothing, its plan is refused, and its shared record stops one run', async () => {
  const old = await createProjectOf('93d0bd80')
  onTestFinished(old.remove)
  const config = "r.file({ path: '/srv/old.conf', content: v })"
  const list = `${config}, r.command({ id: 'handler', run: ':', freshAfter: [${config}] }),
r.command({ id: 'once', run: ':', env: { PW: new Secret('examplepass123') }, stdin: 'x', freshAfter: [] }),
r.command({ id: 'creates', run: 'echo 1 >/srv/old', creates: '/srv/old' }),
r.command({ id: 'get', run: 'false', get: 'cat /srv/old', want: 1 }),
r.command({ id: 'done', run: 'false', done: 'test -e /srv/old' }), r.fetchFile({ from: '/srv/old', into: 'old' })`
  /** Runs either package in the same folder, with the same state. */
  const runOld = (flags = '', exit = 0) =>
    run(`cp site.mjs ${old.folder}; node ${old.folder}/site.mjs -i lab.yaml ${flags}`, exit)
  await user.write('src/page', 'old')
  // A private source makes its copy private, which docs/upgrading.md announces.
  await run('chmod 644 src/page')
  await usePlaybook([...build, playOf('old', list)])
  await runOld()
  for (const flags of ['--check', '', '']) expect(await changes(`${site} ${flags}`)).toEqual([])
  await user.write('src/page', 'planned')
  await runOld('--check --out plan.json', 3)
  await run('node site.mjs --plan plan.json', 70, 'out of date', 'sources')
  expect(await h1.sh('cat /srv/built/page')).toBe('old')

  await usePlaybook(databases('shared'))
  await runOld()
  await h1.sh('echo data | tee /srv/shop /srv/blog')
  await accept(await run(site, 70, 'another role'))
  expect([await changes(site), await h1.sh('cat /srv/shop /srv/blog')]).toEqual([[], 'data\ndata'])
})
