import type { Failure } from '../report/events.ts'
import { Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present, type Ref, type Resource } from '../resource/resource.ts'
import { asUser } from '../shell/as-user.ts'
import { raw, sh } from '../shell/sh.ts'
import { checkAccount } from './accounts.ts'
import { compare } from './content.ts'
import { refusePassword } from './fetch.ts'
import { checkName, checkPath } from './names.ts'
import { missingPrerequisitesFor } from './obstacles.ts'
import { heading, section } from './path-state.ts'
import { findMissingPrerequisite, withPrerequisites } from './prerequisites.ts'

export interface GitCheckoutOptions {
  /** A URL that the host can fetch without a prompt. */
  readonly repository: string
  /** A missing or empty directory, or a checkout. */
  readonly path: string
  /** A branch, a tag or a full commit id. Default: the repository's default branch. */
  readonly ref?: string
  /** The user who owns the checkout, and whose keys and settings git uses. Default `root`. */
  readonly user?: string
  /** Number of commits to fetch. Default: the whole history. */
  readonly depth?: number
  readonly after?: readonly Ref[]
}

export type CheckoutState = {
  readonly commit: string | null
  readonly origin: string | null
  /** Work that exists only on the host: modified files, commits, or files in a directory that is not a checkout. */
  readonly local: string | null
}

/** Marks the commit that was last checked out, to tell it from commits made on the host. */
const deployed = 'refs/andamio/deployed'

/** Without optional locks, `git status` does not write the index. */
const environment = 'export GIT_TERMINAL_PROMPT=0 GIT_OPTIONAL_LOCKS=0'

/**
 * A checkout of one commit, with a detached HEAD. Submodules are left to a later `command` with
 * `git submodule update --init`. The host resolves a branch or tag once in a
 * run, so the commit that is reported is the one that is checked out. Modified files and local commits are refused;
 * untracked files stay.
 */
export function gitCheckout(options: GitCheckoutOptions): Resource<CheckoutState> {
  const { repository, path, ref = 'HEAD', user = 'root', depth, after } = options
  refusePassword(checkName('repository', repository, /^[^-\s]\S*$/))
  checkName('branch, tag or commit', ref, /^\w[\w./+@-]*$/)
  if (depth !== undefined) checkName('depth', String(depth), /^[1-9]\d*$/)
  /** Undefined until the repository has answered; null if it has no such ref. */
  let resolved: string | null | undefined = /^[0-9a-f]{40}$/.test(ref) ? ref : undefined
  const commit = new Late(`commit of ${ref}`, () => resolved ?? undefined)
  const probe: HostProbe<CheckoutState> = {
    of: 'host',
    keys: [],
    timeoutSeconds: 60,
    script: () => {
      const resolve = sh`${raw(heading('refs'))}; git ls-remote -- ${repository} ${candidatesOf(ref)}`
      return sh`command -v git >/dev/null && getent passwd ${user} >/dev/null || exit 0
${raw(asUser(user, [environment, resolved ? '' : resolve, stateScript(path)].join('\n')))}`
    },
    parse: output => {
      if (output === '') return absent
      resolved ??= commitOf(ref, section(output, 'refs'))
      const part = (name: string) => section(output, name).trim().split(/\n\s*/).join(', ') || null
      const state = { commit: part('commit'), origin: part('origin'), local: part('local') }
      return Object.values(state).some(Boolean) ? present(state) : absent
    },
  }
  return {
    kind: 'git',
    id: checkPath(path),
    ...(after && { after }),
    probe: withPrerequisites(probe, ['program git', `user ${checkAccount(user)}`, `trusted-path ${path}`]),
    diff: current =>
      compare({ commit, origin: repository, local: null }, current.is === 'present' ? current.state : {}),
    refuse: (current, will) => {
      if (current.is === 'present' && current.state.local) return localChanges(path, current.state.local)
      return resolved === null
        ? unknownRef(repository, ref)
        : findMissingPrerequisite(`git ${path}`, missingPrerequisitesFor(user, current), will)
    },
    apply: async on => {
      const checkOut = sh`${raw(environment)}; cd ${path}
[ -e .git ] || git init --quiet
git fetch --quiet --no-recurse-submodules ${depth === undefined ? ['--tags', '--force'] : ['--depth', depth]} -- ${repository} ${commit.now()}
git update-ref ${`${deployed}-next`} ${commit.now()}
git checkout --quiet --no-recurse-submodules --no-overwrite-ignore --detach ${commit.now()}
git update-ref ${deployed} HEAD
git remote set-url origin ${repository} 2>/dev/null || git remote add origin ${repository}`
      const script = sh`umask 022
[ -d ${path} ] || { mkdir -p -- ${path}; chown -h -- ${`${user}:`} ${path}; }
${raw(asUser(user, checkOut))}`
      await on.run(script, { what: `check out ${ref} of ${repository}`, timeoutSeconds: 1800 })
    },
  }
}

const stateScript = (path: string): string => sh`commit= origin= changes=
if [ -e ${`${path}/.git`} ]; then
  cd ${path}
  changes=$(git status --porcelain --untracked-files=no --ignore-submodules)
  origin=$(git config remote.origin.url) || :
  if commit=$(git rev-parse --quiet --verify HEAD) && [ -z "$changes" ]; then
    changes=$(git log --format='commit %h' HEAD --not --remotes --tags --glob=${`${deployed}*`})
  fi
elif [ -e ${path} ]; then
  changes=$(ls -A ${path})
fi
printf '%s\n' '%% commit' "$commit" '%% origin' "$origin" '%% local' "$changes" | head -n 10`

/** The full names that `ref` may stand for, in git's lookup order. `^{}` is the commit of an annotated tag. */
const candidatesOf = (ref: string): readonly string[] =>
  [ref, `refs/tags/${ref}`, `refs/heads/${ref}`].flatMap(name => [`${name}^{}`, name])

function commitOf(ref: string, listing: string): string | null {
  const commits = new Map([...listing.matchAll(/^(\S+)\t(\S+)$/gm)].map(([, commit, name]) => [name, commit]))
  return commits.get(candidatesOf(ref).find(name => commits.has(name))) ?? null
}

const localChanges = (path: string, cause: string): Failure => ({
  code: 'checkout-modified',
  message: `${path} has local changes`,
  cause,
  next: 'They were kept. Push, move or discard them on the host, then run again.',
})

const unknownRef = (repository: string, ref: string): Failure => ({
  code: 'git-ref-unknown',
  message: `${repository} has no branch or tag ${ref}`,
  next: 'Set ref to a branch, a tag or a full 40-digit commit ID.',
})
