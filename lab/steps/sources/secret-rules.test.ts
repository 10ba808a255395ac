import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeProject } from '../../apps/testing/project.ts'
import { readSecretRules } from './secret-rules.ts'

test("the files of kustomize's secretGenerator are secret, also those of a base", () => {
  const root = writeProject({
    'dev/kustomization.yaml': 'resources: [../base]\nsecretGenerator: [{ name: a, files: [key=a.txt] }]',
    'base/kustomization.yaml':
      'secretGenerator: [{ name: b, envs: [b.txt] }]\nconfigMapGenerator: [{ files: [c.txt] }]',
  })
  const { secretFiles } = readSecretRules({ apps: { shop: { manifests: ['dev'] } }, file: join(root, 'andamio.yaml') })
  expect(secretFiles).toEqual(['dev/a.txt', 'base/b.txt'].map(path => join(root, path)))
})
