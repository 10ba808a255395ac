// `andamio env` in real shells, for labs that do not exist. test/api/env.e2e.ts has labs with a cluster.
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { programsFolder } from '../../../engine/inventory/called-as.mjs'
import { isRoot } from '../../../engine/process/identity.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { needs, suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { writeLabRecord } from '../../identity/record.ts'

suiteNeeds('linux', 'kubectl')

const folder = useSharedFolder()
const home = join(folder, `Prácticas "de" $HOME 'a' [1] \`id\``)
const [first, second] = [`first-${process.pid}`, `second-${process.pid}`]
const inventoryOf = (lab: string): string =>
  `lab: ${lab}\nprovider: local\nhosts: { cp: { groups: [control-plane], memory: 2G, cpus: 2 } }\n`
writeFiles(home, {
  'first.yaml': inventoryOf(first),
  'second.yaml': `${inventoryOf(second)}roles: [./noisy.mjs]\n`,
  'noisy.mjs': "console.log('echo evaluated')\nexport default { name: 'noisy', vars: {}, resources: () => [] }",
  'empty/.keep': '',
})

/** What `env` has printed, as variables for the shells. */
const printed: Record<string, string> = {}
const environment = (): NodeJS.ProcessEnv => ({
  ...process.env,
  ...printed,
  CLI: fileURLToPath(new URL('../../../playbooks/lib/cli.mjs', import.meta.url)),
  HOME: home,
  ZDOTDIR: undefined,
  // A first-level bash whose stdin is a socket takes itself for a remote shell, and reads bashrc.
  SHLVL: '1',
  XDG_STATE_HOME: join(home, 'state'),
  XDG_CONFIG_HOME: join(home, 'config'),
  XDG_CACHE_HOME: dirname(cacheFolder()),
  KUBECONFIG: join(home, 'own.conf'),
})
const run = (script: string, shell = 'bash') =>
  spawnSync(shell, ['-uc', script], { cwd: home, env: environment(), encoding: 'utf8' })

const messages: Record<string, string> = {}
beforeAll(() => {
  for (const [name, args] of Object.entries({ FIRST: '-i first.yaml', SECOND: '-i second.yaml', UNSET: '--unset' })) {
    const { status, stdout, stderr } = run(`"$CLI" env ${args}`)
    expect(status, stderr).toBe(0)
    printed[name] = stdout
    messages[name] = stderr
  }
}, 120_000)

test('names the next command on stderr, and creates no state folder', () => {
  expect(messages.FIRST).toContain('does not exist. Build it: andamio up --inventory first.yaml')
  expect(existsSync(join(home, 'state/andamio'))).toBe(false)
})

test('what a role prints is not evaluated', () => {
  expect(messages.SECOND).toContain('echo evaluated')
  expect(printed.SECOND).not.toContain('echo evaluated')
})

test.each([
  ['"$CLI" env -i missing.yaml', 'no inventory missing.yaml'],
  ['"$CLI" env --json', 'unknown option'],
  ['"$CLI" env -i <(cat first.yaml)', 'Save the inventory'],
  ['XDG_STATE_HOME=$HOME/a:b "$CLI" env -i first.yaml', 'colon'],
  ['ANDAMIO_INVENTORY=moved.yaml "$CLI" env', 'ANDAMIO_INVENTORY'],
])('%s prints only its failure to evaluate', (script, message) => {
  expect(run(script)).toMatchObject({ status: 64, stdout: '(exit 64)\n', stderr: expect.stringContaining(message) })
})

test('in another folder, kubectl says why there is no cluster, and tries no other', () => {
  const { status, stderr } = run('eval "$FIRST"; cd /; kubectl get nodes')
  expect(status).toBe(1)
  expect(stderr).toContain(`The lab ${first} does not exist`)
  expect(stderr).toMatch(/see: andamio status"?( does not exist)?\n$/)
})

test("without a lab, a change of kubectl's settings fails or lasts", () => {
  const change = run('eval "$SECOND"; kubectl config set-credentials alice --token=example')
  const { stdout } = run('eval "$SECOND"; kubectl config get-users')
  // Only root can write the file.
  expect([change.status === 0, stdout.includes('alice')], change.stderr).toEqual([isRoot(), isRoot()])
})

test("the file manager's client does not fall back to the only other lab", { timeout: 60_000 }, () => {
  writeFiles(home, { 'config/andamio/other/file-manager.json': '{"lab":"other","token":"t"}' })
  expect(run('eval "$FIRST"; clienteFileManager 127.0.0.1 lls').stderr).toContain(`${first}.local/file-manager.json`)
})

test("init prints commands for the new lab, not for the terminal's", { timeout: 60_000 }, () => {
  const container = '{ name: web, image: nginx }'
  writeFiles(home, {
    'shop/pod.yaml': `apiVersion: v1\nkind: Pod\nmetadata: { name: web }\nspec: { containers: [${container}] }`,
  })
  const { stdout, stderr } = run('eval "$FIRST"; cd shop; andamio init --from local')
  expect(stdout, stderr).toContain('eval "$(andamio env --inventory andamio.yaml)"')
  expect(stdout).toContain('andamio up --inventory andamio.yaml\n')
})

test.each([
  ['AWS does not answer', 'AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test', 'has not answered'],
  ['there are no credentials', '', 'credentials'],
])('selects a saved lab on EC2 if %s', { timeout: 60_000 }, async (_, credentials, cause) => {
  const silent = createServer(socket => socket.destroy()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  onTestFinished(() => void silent.close())
  const state = join(home, `ec2-${cause}`)
  const place = 'account 123456789012 at AWS, eu-west-1'
  writeLabRecord(join(state, 'andamio/ec2'), { provider: 'ec2', region: 'eu-west-1', place })
  writeFiles(home, {
    'cloud.yaml': `lab: ec2\nprovider: ec2\nec2: { region: eu-west-1 }
hosts: { cp: { groups: [control-plane], type: t3.medium } }`,
  })
  const endpoint = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const { stdout, stderr } = run(`unset "\${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=${endpoint} XDG_STATE_HOME="$HOME/ec2-${cause}" ${credentials}
eval "$("$CLI" env -i cloud.yaml)" && echo "$ANDAMIO_INVENTORY"`)
  expect(stdout, stderr).toBe(`${home}/cloud.yaml\n`)
  expect(stderr).toMatch(new RegExp(`The lab ec2 does not answer: .*${cause}`))
})

describe.each(['bash', 'zsh'])('in %s', shell => {
  suiteNeeds(shell)
  function outputOf(script: string): string {
    const { status, stdout, stderr } = run(`set -e\n${script}`, shell)
    expect(status, stderr).toBe(0)
    return stdout.trimEnd()
  }

  test('a failure fails the eval, and leaves the terminal as it was', () => {
    const failing = 'eval "$("$CLI" env --inventory practise)"'
    expect(outputOf(`eval "$FIRST"; ${failing} && echo down || echo $?; env | sort`)).toBe(
      `64\n${outputOf('eval "$FIRST"; env | sort')}`,
    )
    expect(run(`set -e; eval "$FIRST"; ${failing}; echo down`, shell)).toMatchObject({ status: 64, stdout: '' })
  })

  test('only the evaluated code announces the lab, and only if it has worked', () => {
    expect([messages.FIRST, messages.UNSET].join()).not.toMatch(/this terminal/i)
    expect(run('eval "$FIRST"; eval "$UNSET"', shell).stderr).toBe(
      `In this terminal, andamio, kubectl and Helm now mean the lab ${first} (local).\nThis terminal has no lab now.\n`,
    )
    const { status, stderr } = run('eval "$(printenv FIRST | sed s/env.sh/moved.sh/)"', shell)
    expect(status).not.toBe(0)
    expect(stderr).not.toMatch(/this terminal/i)
  })

  test('twice is the same as once, and a second lab replaces the first', () => {
    const once = outputOf('eval "$SECOND"; env | sort')
    expect(once).toContain(`ANDAMIO_INVENTORY=${home}/second.yaml\n`)
    expect(once).toContain(`\nPATH=${programsFolder}:${process.env.PATH}\n`)
    expect(outputOf('eval "$FIRST"; eval "$SECOND"; eval "$SECOND"; env | sort')).toBe(once)
  })

  test.each([':', 'unset KUBECONFIG', "alias kubectl='minikube kubectl --'"])('--unset goes back to `%s`', before => {
    const show = 'env | sort; alias'
    const undone = outputOf(`${before}; eval "$FIRST"; eval "$SECOND"; eval "$UNSET"; eval "$UNSET"; ${show}`)
    expect(undone).toBe(outputOf(`${before}; ${show}`))
  })

  test('an alias does not hide kubectl', () => {
    expect(outputOf('alias kubectl=false; eval "$FIRST"; alias')).not.toContain('kubectl')
  })

  test('--unset keeps what the user has set since', () => {
    const script = 'eval "$FIRST"; PATH=/new:$PATH KUBECONFIG=ana.conf; eval "$UNSET"; printenv PATH KUBECONFIG'
    expect(outputOf(script)).toBe(`/new:${process.env.PATH}\nana.conf`)
  })

  test('evaluating the help does no harm', () => {
    expect(run('cd empty; eval "$("$CLI" env --help)"', shell).status).not.toBe(0)
    expect(readdirSync(join(home, 'empty'))).toEqual(['.keep'])
  })
})

const bashCompletion = '/usr/share/bash-completion/bash_completion'

test.runIf(needs('tmux', 'zsh', bashCompletion)).each([
  ['bash --norc', ':'],
  ['bash --norc', `. ${bashCompletion}`],
  ['zsh -f', 'bindkey -e'],
])('Tab completes in `%s` after `%s`', { timeout: 120_000 }, async (shell, setup) => {
  const socket = join(folder, crypto.randomUUID())
  const tmux = (...args: readonly string[]): string =>
    execFileSync('tmux', ['-f', '/dev/null', '-S', socket, ...args], {
      cwd: home,
      env: environment(),
      encoding: 'utf8',
    })
  const expectLastLine = (line: string): Promise<void> =>
    expect
      .poll(() => tmux('capture-pane', '-p').trimEnd().split('\n').at(-1), { timeout: 30_000, interval: 200 })
      .toBe(line)
  tmux('new-session', '-d', '-x', '200', ...shell.split(' '))
  onTestFinished(() => void tmux('kill-server'))
  tmux('send-keys', `unset HISTFILE; ${setup}; eval "$FIRST"; PS1='ready '`, 'Enter')
  await expectLastLine('ready')

  for (const [typed, added] of [
    ['andamio checkp', 'oint'],
    ['andamio up --prune-', 'data'],
    ['andamio status -i prac', 'tice'],
    ['andamio status --inventory=sec', 'ond.yaml'],
    ['andamio status --inventory ./fir', 'st.yaml'],
    ['andamio kubectl rollo', 'ut'],
    ['kubectl rollo', 'ut'],
    ['kubectl get --all-n', 'amespaces'],
    ['kubectl apply -f fir', 'st.yaml'],
  ] as const) {
    tmux('send-keys', 'C-u', typed, 'Tab')
    await expectLastLine(`ready ${typed}${added}`)
  }
  expect(readdirSync(home).filter(name => /^\.(z|bash)/.test(name))).toEqual([])
})
