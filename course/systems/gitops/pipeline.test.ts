import { execFileSync } from 'node:child_process'
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'

suiteNeeds('linux', 'git')

interface Workflow {
  readonly jobs: { readonly publish: { readonly steps: readonly { readonly run?: string }[] } }
}

it('the workflow of the guide builds changed images once, and commits their names', async () => {
  const guide = await readFile(new URL('../../../docs/systems/platform.md', import.meta.url), 'utf8')
  const [, text = ''] = /```yaml\n(name: Images\n.*?)```/s.exec(guide) ?? []
  const script = (parse(text) as Workflow).jobs.publish.steps.flatMap(({ run }) => run ?? []).join('\n')
  const folder = writeFolder()
  const env = {
    PATH: `${folder}/bin:${process.env.PATH}`,
    HOME: folder,
    GITHUB_REPOSITORY: 'Ada/Shop',
    GIT_AUTHOR_NAME: 'a',
    GIT_AUTHOR_EMAIL: 'a@b',
    GIT_COMMITTER_NAME: 'a',
    GIT_COMMITTER_EMAIL: 'a@b',
  }
  const bash = (script: string) =>
    execFileSync('bash', ['-e', '-c', script], { cwd: `${folder}/work`, env, encoding: 'utf8', stdio: 'pipe' })
  for (const name of ['bin', 'work']) await mkdir(join(folder, name))
  // Knows the images that it has pushed.
  const docker = `#!/bin/sh
      case $1 in manifest) grep -qx "$3" ${folder}/pushed ;; push) echo "$2" >> ${folder}/pushed ;; esac`
  await writeFile(`${folder}/bin/docker`, docker)
  await chmod(`${folder}/bin/docker`, 0o755)
  bash(`git init -qb main; git init -q --bare ../origin; git remote add origin ../origin; git config push.autoSetupRemote true
      mkdir -p images/web images/web-admin deploy; touch images/web/Dockerfile images/web-admin/Dockerfile
      printf '  image: ghcr.io/ada/shop/web-admin:old\\n  image: ghcr.io/ada/shop/web\\n  image: nginx:1\\n' > deploy/web.yaml
      git add .; git commit -qm first`)
  bash(script)
  const pushed = await readFile(`${folder}/pushed`, 'utf8')
  expect(pushed).toMatch(/^ghcr.io\/ada\/shop\/web-admin:\w{12}\nghcr.io\/ada\/shop\/web:\w{12}\n$/)
  const named = `${pushed}nginx:1\n`.replace(/^(?=.)/gm, '  image: ')
  expect(bash('git --git-dir ../origin show main:deploy/web.yaml')).toBe(named)
  bash(script)
  expect([await readFile(`${folder}/pushed`, 'utf8'), bash('git rev-list --count main')]).toEqual([pushed, '2\n'])
})
