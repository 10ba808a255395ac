import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parse } from 'yaml'

const varsOf = (path: string): Record<string, unknown> =>
  parse(readFileSync(new URL(path, import.meta.url), 'utf8')).vars

test.each(['local', 'practice'])("a release's archive has the systems of %s", name => {
  const roles = ['control-plane', 'images', 'manifests']
  const systems = Object.entries(varsOf(`../../inventory/${name}.yaml`)).filter(([key]) => !roles.includes(key))
  expect(varsOf('./archive.yaml')).toMatchObject(Object.fromEntries(systems))
})
