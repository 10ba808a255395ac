import { expect, it } from 'vitest'
import { findBypasses } from './sources.ts'

it('has one module that knows how names go wrong', () => {
  const allowed = {
    'engine/inventory/near-names.ts': 'the rule',
    'kube/images/copy-targets.ts': "matches pip's requirements in a command",
    'lab/apps/read/dockerfile-matching.ts': "matches pip's requirements in a command",
    'course/commands/grade/submissions.ts': 'finds results by their content, under any name',
  }
  expect(findBypasses(/\\\.txt|'\.?txt'/, allowed)).toEqual([])
})

it("looks up a project's files by name only where a near name is used or named", () => {
  const names =
    /'Dockerfile'|'\.dockerignore'|'Chart\.yaml'|'system\.mjs'|kustomizationNames|projectInventory|Names\b|IgnoreFiles\(/
  const lookUp = new RegExp(`^(?=.*existsSync)(?=.*(${names.source}))`)
  const allowed = {
    'kube/images/context-files.ts': '`checkBuild` warns of a misnamed ignore file',
    'kube/manifest/read/files.ts': 'has `findMisnamedSource`',
    'lab/apps/draft/compose/config.ts': '`init` reports `listMisnamedFiles`',
    'course/commands/grade/class/grader.ts': 'notes a file that it would not use under any name',
    'lab/inventory/default-inventory.ts': 'calls `findMisnamed`',
    'lab/commands/image/request.ts': 'calls `assertNotMisnamed`',
  }
  expect(findBypasses(lookUp, allowed)).toEqual([])
})
