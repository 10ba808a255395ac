import { beforeAll, beforeEach, expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import type { AnyResource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { whyNotReadOnly } from '../shell/testing/read-only.ts'
import { suiteNeeds } from '../testing/needs.ts'
import { aptPackages } from './apt-packages.ts'
import { aptRepository, aptRepositoryAbsent, renderSource } from './apt-repository.ts'
import { sourcesScript } from './apt-sources.ts'
import { editFile } from './edit-file.ts'
import { file, fileAbsent } from './file.ts'
import { probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { asRole, failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

suiteNeeds('apt-get', 'gpg')
const root = usePrivateRoot()
const key = { content: '', fingerprint: '' }
const folder = '/etc/apt/sources.list.d'
const repository = (name = 'lab'): AnyResource => aptRepository({ name, uri: 'file:/srv/repo/', suite: '/', key })
const write = (path: string, text: string): Promise<string> => root().sh(sh`printf '%s\n' ${text} >${path}`)
const byHand = 'deb [signed-by=/srv/repo/key.asc] file:/srv/repo/ /'

beforeAll(async () => {
  key.fingerprint = await root().sh(`: >/var/lib/dpkg/status
export GNUPGHOME=/srv/gpg; mkdir -m 0700 /srv/gpg; mkdir /srv/repo; cd /srv/repo; : >Packages
gpg --batch --quiet --passphrase '' --quick-gen-key lab@example.org future-default >/dev/null 2>&1
printf 'Date: %s\\nSHA256:\\n %s 0 Packages\\n' "$(date -Ru)" "$(sha256sum Packages | cut -d' ' -f1)" >Release
gpg --batch --quiet --clearsign --output InRelease Release; gpg --armor --export >key.asc; gpgconf --kill all
gpg --list-keys --with-colons | sed -n 's/^fpr:*\\([^:]*\\):$/\\1/p' | head -1`)
  key.content = await root().sh('cat /srv/repo/key.asc')
})

beforeEach(async () => {
  await root().sh(`mkdir -p /etc/apt/keyrings
rm -rf /etc/apt/sources.list ${folder}/* /etc/apt/keyrings/* /var/lib/apt/lists/*`)
})

test('a repository that was added by hand is refused before anything is written, and the advice works', async () => {
  await write(`${folder}/lab.list`, `# by hand\n${byHand}`)
  const before = await root().written()
  expect(await refusalOf(root(), repository())).toBe('declared-elsewhere')
  expect(await root().written()).toBe(before)
  const failure = await failureOf(root(), [repository()], true)
  expect(failure?.message).toBe(`${folder}/lab.list:2 already has the apt repository lab`)
  await root().sh(/`sudo (.*)`/.exec(failure?.next ?? '')?.[1] ?? 'false')
  await runAsPredicted(root(), repository())
  await root().sh('apt-get update')
})

test('a conflict that exists is found, and a file with other repositories is not to be removed', async () => {
  await runAsPredicted(root(), repository())
  await write('/etc/apt/sources.list', `deb file:/srv/other ./\n${byHand}`)
  expect(await failureOf(root(), [repository()], true)).toMatchObject({
    message: expect.stringContaining('/etc/apt/sources.list:2 '),
    next: expect.stringContaining('remove that entry'),
  })
})

test.each<[string, () => readonly AnyResource[]]>([
  ['before', () => [fileAbsent(`${folder}/lab.list`), repository()]],
  ['after', () => asRole(repository(), fileAbsent(`${folder}/lab.list`))],
])('a role may remove the other file %s the repository', async (_, list) => {
  await write(`${folder}/lab.list`, byHand)
  const changes = await runAsPredicted(root(), ...list())
  expect(changes.map(({ attribute }) => attribute).sort()).toEqual(['key', 'lists', 'source', 'state'])
  await root().sh('apt-get update')
})

test('a later edit excuses a conflict only if it removes that line', async () => {
  await write('/etc/apt/sources.list', `deb cdrom:x ./\n${byHand}`)
  const withEdit = (remove: RegExp) =>
    asRole(repository(), editFile({ path: '/etc/apt/sources.list', edits: [{ remove }] }))
  expect(await failureOf(root(), withEdit(/cdrom/), true)).toMatchObject({
    code: 'declared-elsewhere',
    next: expect.stringContaining('stage: before-cluster'),
  })
  await runAsPredicted(root(), ...withEdit(/cdrom|srv/))
  await root().sh('apt-get update')
})

test('a removal that comes after a use of apt gets a warning', async () => {
  await write(`${folder}/lab.list`, byHand)
  const [removal, packages] = [fileAbsent(`${folder}/lab.list`), aptPackages(['andamio-tool'])]
  const warningsOf = async (...list: readonly AnyResource[]) =>
    (await runList(root(), asRole(...list).slice(0, 1), true)).warnings
  expect(await warningsOf(repository(), removal, packages)).toEqual([])
  expect(await warningsOf(repository(), packages, removal)).toEqual([expect.stringContaining('lab.list:1 conflicts')])
})

test('the check warns of a conflict that only an earlier command could end', async () => {
  await write(`${folder}/lab.list`, byHand)
  const command = { ...file({ path: '/srv/new', content: '' }), kind: 'command' }
  const warningsOf = async (...list: readonly AnyResource[]) => (await runList(root(), list, true)).warnings
  expect(await warningsOf(command, repository())).toEqual([expect.stringMatching(/lab.list:1 .* The run stops here/)])
  expect(await warningsOf(command, fileAbsent(`${folder}/lab.list`), repository())).toEqual([])
})

test('a file that was written by hand at our own path gets a warning', async () => {
  const source = renderSource({ name: 'lab', uri: 'file:/srv/repo/', suite: '/', components: [] })
  await write(`${folder}/lab.sources`, `${source}Architectures: amd64`)
  const warning = [expect.stringContaining('lab.sources was not written by andamio')]
  expect((await runList(root(), asRole(aptRepositoryAbsent('lab')), true)).warnings).toEqual(warning)
  expect((await runList(root(), asRole(repository()))).warnings).toEqual(warning)
  for (const resource of [repository(), aptRepositoryAbsent('lab')])
    expect((await runList(root(), [resource])).warnings).toEqual([])
})

test('a repository may be renamed, but not declared twice', async () => {
  await runAsPredicted(root(), repository('old'))
  expect(await refusalOf(root(), repository())).toBe('declared-elsewhere')
  await runAsPredicted(root(), aptRepositoryAbsent('old'), repository())
})

const ours = 'signed-by=/etc/apt/keyrings/lab.asc'
const address = 'https://example.org/debian'
const paragraph = `Types: deb\nURIs: ${address}\nSuites: stable\nComponents: main`

test.each([
  ['a.list', `deb ${address} stable main`],
  ['z.list', `deb ${address} stable main`],
  ['../sources.list', `deb ${address} stable main`],
  ['z.list', `deb [arch=amd64 ${ours}] ${address} stable main`],
  ['a.list', `deb-src [ signed-by=/other.gpg ] http://user:word@example.org/debian/ stable extra # note\r`],
  ['a.list', `deb [signed-by=/other.gpg] ${address} testing main`],
  ['a.list', `  # deb [signed-by=/other.gpg] ${address} stable main`],
  ['a.list.save', `deb [signed-by=/other.gpg] ${address} stable main`],
  ['a copy.list', `deb [signed-by=/other.gpg] ${address} stable main`],
  ['a.list', `deb [trusted=yes] ${address} stable main`],
  ['z.list', `deb [${ours} trusted=yes] ${address} stable main`],
  ['z.list', `deb [${ours} check-valid-until=no] ${address} stable main`],
  ['z.list', `deb [${ours} check-date=yes] ${address} stable main`],
  ['a.list', `deb [${ours} valid-until-max=60] ${address} stable main`],
  ['z.list', `deb [${ours} valid-until-max=60] ${address} stable main`],
  ['z.list', `deb [${ours} allow-insecure=yes] ${address} stable main`],
  ['z.list', `deb [${ours} allow-insecure=no] ${address} stable main`],
  ['a.sources', `${paragraph}\n# note\nsigned-by: /other.gpg`],
  ['a.sources', `${paragraph}\nSigned-By: /other.gpg\nEnabled: no`],
  ['a.sources', `${paragraph}\nSigned-By:\n /etc/apt/keyrings/lab.asc`],
  ['a.sources', `${paragraph}\n\n${paragraph.replace('stable', 'old')}\nSigned-By: /other.gpg`],
  ['a.sources', `${paragraph.replace('stable', 'old\n stable')}\nSigned-By: /other.gpg`],
])('%s with %j is refused if, and only if, apt fails with it', async (name, text) => {
  const source = { name: 'lab', uri: address, suite: 'stable', components: ['main'] }
  await write(`${folder}/${name}`, text)
  const failure = await failureOf(root(), [aptRepository({ ...source, key })], true)
  await write(`${folder}/lab.sources`, renderSource(source))
  const output = await root().sh('LC_ALL=C apt-get update --print-uris 2>&1 || :')
  expect(failure?.code).toBe(output.includes('Conflicting values') ? 'declared-elsewhere' : undefined)
})

test('a second entry that apt accepts gets a warning, and keeps its key when the repository is removed', async () => {
  await write(`${folder}/lab.list`, `deb [${ours}] file:/srv/repo/ /`)
  await runAsPredicted(root(), repository())
  expect((await runList(root(), [repository()])).warnings).toEqual([expect.stringContaining('lab.list:1 has')])
  await runAsPredicted(root(), aptRepositoryAbsent('lab'))
  await root().sh('apt-get update -o APT::Update::Error-Mode=any')
  const { warnings } = await runList(root(), asRole(aptRepositoryAbsent('lab')))
  expect(warnings).toEqual([expect.stringContaining('lab.list:1 is not a file of aptRepository')])
})

test("the key of another server's repository is not replaced, and its password is not read", async () => {
  await write(`${folder}/lab.list`, `deb [${ours}] https://user:word@example.org/debian stable main`)
  await write('/etc/apt/keyrings/lab.asc', 'another key')
  expect(await refusalOf(root(), repository())).toBe('declared-elsewhere')
  expect(JSON.stringify(await probeState(root(), repository()))).toContain(`"${address}"`)
})

test('a conflict is found if the address is known only after the probe', async () => {
  let uri: string | undefined
  const late = aptRepository({ name: 'lab', uri: new Late('address', () => uri), suite: '/', key })
  await write(`${folder}/debian.sources`, paragraph)
  expect(await probeState(root(), late)).not.toHaveProperty('state.others')
  await write(`${folder}/lab.list`, byHand)
  const current = await probeState(root(), late)
  uri = 'file:/srv/repo'
  expect(late.refuse?.(current, { change: () => false })?.code).toBe('declared-elsewhere')
})

test('the script only reads', () => {
  expect(whyNotReadOnly(sourcesScript)).toBeUndefined()
})
