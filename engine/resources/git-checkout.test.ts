import { beforeEach, expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { directoryAbsent } from './directory-absent.ts'
import { type GitCheckoutOptions, gitCheckout } from './git-checkout.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

suiteNeeds('git')
const root = usePrivateRoot()
const path = '/srv/app'
const checkout = (options: Partial<GitCheckoutOptions> = {}) =>
  gitCheckout({ repository: 'file:///srv/origin', path, ...options })
const inside = (folder: string, script: string) =>
  root().sh(`mkdir -p ${folder}; cd ${folder}; export HOME=/srv EMAIL=lab@example.org
commit() { echo "$1" >version; git add version; git commit -qm "$1"; }
${script}`)
const version = () => inside(path, 'cat version')

beforeEach(async () => {
  await root().sh('rm -rf /srv/origin /srv/app')
  await inside('/srv/origin', 'git init -qb main; commit 1; git tag -am one v1; commit 2')
})

test('a checkout of another user obeys the laws', async () => {
  await root().sh('chown -R daemon /srv/origin')
  await assertResourceContract(root(), {
    wish: checkout({ user: 'daemon' }),
    undo: directoryAbsent(path, { recursive: true }),
  })
})

test('a shallow tag (ansible#29531, pyinfra#1340), a new branch (pyinfra#160), a new address (pyinfra#1763)', async () => {
  await runAsPredicted(root(), checkout({ ref: 'v1', depth: 1 }))
  expect(await version()).toBe('1')
  await inside('/srv/origin', 'git checkout -qb next; commit 3; touch ../app/untracked')
  await runAsPredicted(root(), checkout({ ref: 'next', depth: 1 }))
  expect(await inside(path, 'cat version untracked')).toBe('3')
  const moved = checkout({ ref: await inside(path, 'git rev-parse HEAD'), repository: '/srv/origin' })
  expect(await runAsPredicted(root(), moved)).toMatchObject([{ attribute: 'origin' }])
})

test('a branch that moves during the run does not change the commit', async () => {
  const resource = checkout({ ref: 'main' })
  await probeState(root(), resource)
  await inside('/srv/origin', 'commit 3')
  await runList(root(), [resource])
  expect(await version()).toBe('2')
})

test.each(['echo mine >version', 'commit mine', 'rm -rf .git; echo mine >version'])(
  'local work stays: %s',
  async script => {
    await runList(root(), [checkout({ ref: 'v1' })])
    await inside(path, script)
    expect(await refusalOf(root(), checkout())).toBe('checkout-modified')
    expect(await version()).toBe('mine')
  },
)

test('an unknown ref is refused; a repository that does not answer is unknown', async () => {
  expect(await refusalOf(root(), checkout({ ref: 'mian' }))).toBe('git-ref-unknown')
  expect((await runList(root(), [checkout({ repository: '/srv/none' })], true)).outcomes).toEqual([
    `git ${path}: unknown`,
  ])
})

test('a submodule that has moved does not block the checkout (ansible#29654)', async () => {
  const git = 'git -c protocol.file.allow=always'
  await inside('/srv/library', 'git init -qb main; commit a')
  await inside('/srv/origin', `${git} submodule -q add /srv/library lib; commit 3`)
  await runAsPredicted(root(), checkout())
  await inside(path, `${git} submodule -q update --init`)
  await inside('/srv/library', 'commit b')
  await inside('/srv/origin', `${git} submodule -q update --remote; git add lib; commit 4`)
  await runAsPredicted(root(), checkout())
  expect(await inside(path, `${git} submodule -q update; cat version lib/version`)).toBe('4\nb')
})
