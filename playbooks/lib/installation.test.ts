// The link that `npm install --global` makes. test/programs/package.e2e.ts has the real installation.
import { globSync, mkdirSync, readFileSync, realpathSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import manifest from '../../package.json' with { type: 'json' }

const cli = fileURLToPath(new URL('./cli.mjs', import.meta.url))
const { version } = manifest

/** Runs a script in a home with the link in `my $bin`, and with these files. */
async function type(script: string, files: Record<string, string> = {}) {
  const home = realpathSync(writeFolder(files))
  mkdirSync(join(home, 'my $bin'))
  symlinkSync(cli, join(home, 'my $bin/andamio'))
  const env = { HOME: home, SHELL: '/bin/zsh', PATH: `${dirname(process.execPath)}:/usr/bin:/bin`, CLI: cli }
  const { exit, stdout, stderr } = await runForText('sh', ['-ec', script], { cwd: home, env })
  return { exit, stdout, stderr: stderr.replaceAll(home, 'HOME') }
}

const onPath = 'PATH="$HOME/my \\$bin:$PATH"'
const project = (version: string) => ({
  'app/node_modules/andamio/package.json': JSON.stringify({ version }),
  'app/node_modules/andamio/playbooks/lib/cli.mjs': "console.log('own', process.argv[2])",
  'app/src/main.js': '',
})

test('a folder that is missing from the PATH is named, with a line that adds it', async () => {
  const { stdout, stderr } = await type('"my \\$bin/andamio" --version')
  const [notice, line] = stderr.split('\n')
  expect(stdout).toBe(`${version}\n`)
  expect(notice).toBe('HOME/my $bin is not on your PATH. Add this line to ~/.zshrc, and open a new terminal:')
  expect(await type(`${line}; andamio --version`)).toEqual({ exit: 0, stdout: `${version}\n`, stderr: '' })
})

test.each([
  ['0.1.0', `Running this project's andamio 0.1.0 (HOME/app/node_modules/andamio), not the global ${version}.\n`],
  [version, ''],
])("a project's installation of %s wins, also in a subfolder", async (own, stderr) => {
  const result = await type(`${onPath}; cd app/src; andamio status`, project(own))
  expect(result).toEqual({ exit: 0, stdout: 'own status\n', stderr })
})

test.each([
  ['its path', 'node "$CLI"'],
  ['the PATH that `env` sets', `PATH="\${CLI%/lib/*}/terminal/bin:$PATH" andamio`],
])('an installation that is started by %s runs itself, and says so', async (_, command) => {
  const { stdout, stderr } = await type(`cd app; ${command} --version`, project('0.1.0'))
  expect(stdout).toBe(`${version}\n`)
  expect(stderr).toMatch(new RegExp(`^Running andamio ${version} \\(.+\\), not this project's 0.1.0.\n$`))
})

test.each([
  ['grade --help', 'Usage: andamio grade'],
  ['help grade', 'Usage: andamio grade'],
  ['__complete grad', 'grade\n'],
])("%s does not run a submission's installation", async (args, output) => {
  const { stdout } = await type(`${onPath}; cd app; andamio ${args}`, project(version))
  expect(stdout.slice(0, output.length)).toBe(output)
})

test("a project's damaged installation is named, and does not stop grading", async () => {
  const files = { ...project(version), 'app/node_modules/andamio/package.json': '{"vers' }
  expect(await type(`${onPath}; cd app; andamio status`, files)).toEqual({
    exit: 64,
    stdout: '',
    stderr: expect.stringContaining('damaged: the package.json in HOME/app/node_modules/andamio'),
  })
  expect(await type(`${onPath}; cd app; andamio grade --help`, files)).toMatchObject({
    exit: 0,
    stderr: expect.stringContaining("not this project's damaged one"),
  })
})

test('a removed working folder is explained', async () => {
  const { exit, stderr } = await type(`${onPath}; mkdir gone; cd gone; rmdir ../gone; andamio status`)
  expect([exit, stderr]).toEqual([64, expect.stringContaining('The current folder no longer exists')])
})

test('no task sheet, solution or image names npx, which would ask the registry for a global installation', () => {
  const cwd = join(cli, '../../..')
  const files = globSync('{rubrics,images,manifests}/**/*.{md,sh,ts,mjs,js,html,yaml}', { cwd })
  expect(files).toContain('rubrics/solutions/kubeadm.sh')
  expect(files.filter(file => readFileSync(join(cwd, file), 'utf8').includes('npx andamio'))).toEqual([])
})
