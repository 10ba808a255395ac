// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Compose

import { join } from 'node:path'
import { expect, test } from 'vitest'
import { needs } from '../../../../engine/testing/needs.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { parseManifests } from '../../../../kube/manifest/read/parse.ts'
import { stringsAt } from '../../../../kube/manifest/references.ts'
import { readCompose } from './config.ts'
import { convertCompose } from './convert.ts'

const compose = 'services: { a: { image: redis, environment: ["PW=${PW}"] } }\n'

test.runIf(needs('docker-compose')).each([
  [{ '.env': Buffer.from('\ufeffPW=hunter2\r\n', 'utf16le') }, /UTF-16.*\/\.env"/],
  [{ '.env': 'PW="hunter2' }, /not NAME=value.*\/\.env:1"/],
  [{ '.env': 'PW=hunter2${' }, /cannot read this env file/],
  [{ 'compose.yaml': 'include: [b/compose.yaml]', 'b/compose.yaml': compose, 'b/.env': 'PW="hunter2' }, /b\/\.env/],
  [{ 'compose.yaml': 'services: { a: { image: a, ports: ["$PASS:80"] } }', '.env': 'PASS=hunter2' }, /\*\*\*/],
  [{ 'compose.yaml': Buffer.from(`# año\n${compose}`, 'latin1') }, /not UTF-8.*compose\.yaml/],
])('a faulty file is named, and no value is shown: %#', async (files, cause) => {
  const file = join(writeFolder({ 'compose.yaml': compose, ...files }), 'compose.yaml')
  const failure = JSON.stringify(await readCompose([file]).catch(error => error.failure))
  expect(failure).toMatch(cause)
  expect(failure).not.toMatch(/hunter2|x00/)
})

test.runIf(needs('docker-compose'))('values that look like other types stay text', async () => {
  const values = ['0o17', '017', '0x1F', '0b1', '1e3', '1_000', '1:30', '.5', 'no', '~', '2027-01-01', 'a\u0085b']
  const command = JSON.stringify(values).replace('\u0085', '\\N')
  const root = writeFolder({ 'compose.yaml': `services: { a: { image: redis, command: ${command} } }` })
  const { files } = convertCompose(await readCompose([join(root, 'compose.yaml')]), root)
  const text = files.get('a.yaml') ?? ''
  expect(stringsAt(parseManifests(text, 'a.yaml').objects[0]?.object, 'spec.template.spec.containers.args')).toEqual(
    values,
  )
  expect(text).not.toContain('\u0085')
})
