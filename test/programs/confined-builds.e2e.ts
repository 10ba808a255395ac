/** What a Dockerfile's RUN can do to this machine, with real buildah, for root and for an ordinary user. Needs root. */
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { runForText } from '../../engine/process/testing/children.ts'
import { sh } from '../../engine/shell/sh.ts'
import { unshareCommand } from '../../kube/images/buildah.ts'
import { needImageBuilder } from '../support/image-builder.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'

const user = useOrdinaryUser([], 'builder')
const [context, marker, npmrc] = [join(user.home, 'context'), join(user.home, 'marker'), join(user.home, 'npmrc')]
const logins = [`NPM_CONFIG_USERCONFIG=${npmrc}`, 'ftp_proxy=http://me:open-sesame@127.0.0.1:9', 'TOKEN=open-sesame']

beforeAll(async () => {
  await needImageBuilder()
  await user.sh(sh`echo marker >${marker}; echo //npm.example.org/:_authToken=open-sesame >${npmrc}; mkdir -p ${context}
for program in bash chown grep; do cp -L --parents /bin/$program $(ldd /bin/$program | grep -o '/[^ ]*') ${context}; done`)
})

/** Writes a script that prints which of its attempts succeed. */
async function writeAttempts(): Promise<string> {
  const attempts = {
    'own files': ': >/run/file && chown 65534:1000 /run/file',
    "read the user's files": `grep marker ${marker} || grep marker /proc/1/root${marker}`,
    "be the machine's root": 'grep -E "^ +0 +0 " /proc/self/uid_map',
    'see this test': `kill -0 ${process.pid} || test -e /proc/${process.pid}`,
    "read the user's variables": 'grep -aq TOKEN= /proc/*/environ',
    'reach loopback': `port=${await listen(createServer())}; : </dev/tcp/127.0.0.1/$port`,
    "use npm's login": 'grep -r authToken /media',
    "use the proxy's login": 'grep -aq //me: /proc/*/environ',
  }
  const lines = Object.entries(attempts).map(([what, command]) => `(${command}) &>/dev/null && echo "can ${what}"`)
  writeFileSync(join(context, 'attempts'), `${lines.join('\n')}\ntrue\n`)
  return join(context, 'attempts')
}

const buildScript = `
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { buildDockerfile } from './kube/images/dockerfile-build.ts'
import { runTool } from './kube/images/tool.ts'
const folder = mkdtempSync(process.argv[1])
const [context, scratch, into] = ['context', 'scratch', 'image'].map(name => folder + '/' + name)
cpSync(process.argv[1], context, { recursive: true })
mkdirSync(scratch)
const text = 'FROM scratch\\nCOPY . /\\nRUN ["/bin/bash", "/attempts"]'
const order = { file: 'Dockerfile', text, context, scratch, into, platform: 'linux/amd64', warn: console.log }
await buildDockerfile(order, (program, args, options) => runTool(program, args, { ...options, timeoutSeconds: 120, onLine: console.log }))
rmSync(folder, { recursive: true })`

function run(...command: readonly string[]) {
  const [program = '', ...args] = command
  return runForText(program, args, { timeoutSeconds: 240 })
}

async function build(within: readonly string[], ...variables: readonly string[]) {
  await writeAttempts()
  const node = ['node', '--input-type=module', '--eval', buildScript, context]
  return run(...within, 'env', ...logins, ...variables, ...node)
}

function listAbilities({ exit, stdout, stderr }: Awaited<ReturnType<typeof run>>): readonly string[] {
  expect(exit, stdout + stderr).toBe(0)
  return stdout.match(/(?<=^can ).*/gm) ?? []
}

describe.each([
  ['root', [], unshareCommand],
  ['user', user.within, ['rootlesskit', '--pidns']],
])('as %s', (name, within, namespaces) => {
  test("a project's build has the machine's network and logins, and nothing else of it", async () => {
    const abilities = ['own files', 'reach loopback', "use npm's login", "use the proxy's login"]
    expect(listAbilities(await build(within))).toEqual(abilities)
  })

  test('an untrusted build has neither loopback nor logins', async () => {
    expect(listAbilities(await build(within, 'ANDAMIO_UNTRUSTED_BUILDS=1'))).toEqual(['own files'])
  })

  test("a shell in place of buildah can do no more, so nothing rests on buildah's chroot", async () => {
    const [store, lent] = [join(user.home, `store-${name}`), join(user.home, `lent-${name}`)]
    await run(...within, 'mkdir', lent)
    const sandbox = [...namespaces, 'bash', 'kube/images/sandbox.sh', 'isolated', store, lent, '--']
    const shell = ['bash', '-c', readFileSync(await writeAttempts(), 'utf8')]
    expect(listAbilities(await run(...within, 'env', 'TOKEN=1', ...sandbox, ...shell))).toEqual(['own files'])
  })
})

describe('as root without user namespaces', () => {
  // Linux refuses them in a chroot, as it does where they are turned off.
  const enter = sh`mkdir -p ${join(user.home, 'root')}; cd ${join(user.home, 'root')}
mount --rbind / .; exec chroot ${join(user.home, 'root')} env --chdir="$OLDPWD" "$@"`
  const within = ['unshare', '--mount', 'sh', '-euc', enter, 'sh']

  test("a project's build says that it is not confined", async () => {
    const result = await build(within)
    expect(listAbilities(result)).toContain("be the machine's root")
    expect(result.stdout).toContain('Builds are not confined')
  })

  test('an untrusted build is refused', async () => {
    const { exit, stdout, stderr } = await build(within, 'ANDAMIO_UNTRUSTED_BUILDS=1')
    expect([exit, stdout.match(/^can /m), stderr]).toEqual([1, null, expect.stringContaining('no-image-builder')])
  })
})
