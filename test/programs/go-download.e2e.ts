/** A machine without Go gets one from Debian, for the mirror and for the programs of images. Needs root. */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { goProgram } from '../../kube/images/go-program.ts'
import { buildMirror, goForImages } from '../../mirror/build-mirror.ts'
import { isNewEnough } from '../../mirror/go-toolchain.ts'
import { buildOptions, stepOf } from '../../mirror/testing/fixtures.ts'

test('Go is downloaded once, and only for what uses it', async () => {
  const folders = process.env.PATH?.split(delimiter) ?? []
  vi.stubEnv('PATH', folders.filter(folder => !existsSync(join(folder, 'go'))).join(delimiter))
  vi.stubEnv('GOROOT', '/of/a/removed/go')
  const options = buildOptions(writeFolder())
  const countDownloads = () => options.events.filter(({ task, ended }) => task === 'go' && ended).length
  await buildMirror(options, [stepOf({ name: 'without-go' })])
  expect(countDownloads()).toBe(0)

  const folder = writeFolder({
    'go.mod': 'module hello\n\ngo 1.27.0\n',
    'main.go': 'package main\n\nimport "runtime"\n\nfunc main() { println(runtime.Version()) }\n',
  })
  let version = ''
  const step = stepOf({
    usesGo: true,
    async build(work) {
      version = await work.run('go', ['env', 'GOVERSION'])
    },
  })
  await buildMirror(options, [step])
  expect(isNewEnough(version), version).toBe(true)

  await goProgram.build({ name: 'hello', folder, platform: 'linux/amd64' }, folder, goForImages(options))
  expect(execFileSync('sh', ['-c', './hello 2>&1'], { cwd: folder, encoding: 'utf8' })).toBe(version)
  expect(countDownloads()).toBe(1)
})
