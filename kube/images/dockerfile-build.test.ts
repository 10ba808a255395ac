import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import type { BuildStep } from './buildah.ts'
import { buildDockerfile } from './dockerfile-build.ts'
import type { RunBuilder } from './store.ts'

const folder = useEmptyFolder()
beforeEach(async () => {
  for (const name of ['context', 'scratch']) await mkdir(join(folder, name))
  vi.stubEnv('PIP_INDEX_URL', 'https://me:open-sesame@pip.example.org/simple')
})

/** Builds with a builder that prints these lines and fails; returns its arguments, and the error. */
async function failedBuild(text: string, lines: readonly string[] = [], pullErrors: string[] = []) {
  const commands: string[] = []
  const steps: BuildStep[] = []
  const run: RunBuilder = async (program, args, { onLine }) => {
    commands.push([program, ...args].join(' '))
    const stderr = args.includes('pull') ? pullErrors.splice(0, 1) : []
    if (stderr.length > 0) throw new AndamioError({ code: 'tool-failed', message: 'buildah failed', stderr })
    if (!args.includes('bud')) return ''
    for (const line of lines) onLine?.(line)
    throw new Error('status 1')
  }
  const [context, scratch, into] = ['context', 'scratch', 'image'].map(name => join(folder, name)) as [
    string,
    string,
    string,
  ]
  const order = { file: '/notes/Dockerfile', text, context, scratch, into, platform: 'linux/amd64' }
  const error = await buildDockerfile(order, run, step => steps.push(step)).then(
    () => undefined,
    error => error.failure ?? error,
  )
  const written = await readFile(join(scratch, 'Dockerfile'), 'utf8').catch(() => '')
  return { commands, error, steps, written }
}

test('an error has the line of the instruction and the end of its output, without passwords', async () => {
  const text = 'FROM debian:12 AS one\nRUN a\n\nFROM debian:12\n# why\nRUN apt-get install \\\n  nothing\nRUN b\n'
  // Recorded from buildah 1.28.2; the second instruction of each stage is ours.
  const lines = [
    '[1/2] STEP 1/3: FROM debian:12 AS one',
    '[1/2] STEP 2/3: ARG APT_CONFIG',
    '[1/2] STEP 3/3: RUN a',
    'output of a',
    '[2/2] STEP 1/4: FROM debian:12',
    '[2/2] STEP 2/4: ARG APT_CONFIG',
    '[2/2] STEP 3/4: RUN apt-get install   nothing',
    'asked https://me:open-sesame@pip.example.org',
    'E: Unable to locate package nothing',
  ]
  const { error, steps, commands } = await failedBuild(text, lines)
  expect(error).toMatchObject({
    code: 'image-build-failed',
    message: 'RUN apt-get install nothing failed',
    place: '/notes/Dockerfile:6',
    stderr: ['asked https://me:***@pip.example.org', 'E: Unable to locate package nothing'],
    next: expect.stringContaining('download packages'),
  })
  expect(steps.at(-1)).toMatchObject({ count: { done: 2, total: 4 }, detail: 'RUN apt-get install nothing' })
  expect(commands.join('\n')).not.toContain('open-sesame')
  const pulls = commands.filter(command => command.includes(' pull --quiet --platform '))
  expect(pulls).toEqual([
    expect.stringMatching(/ pull --quiet --platform linux\/amd64 docker\.io\/library\/debian:12$/),
  ])
  expect(commands.at(-1)).toContain('--pull-never')
})

// The words of containers/image, docker/errors.go, and of the OCI distribution specification.
test.each([
  ['received unexpected HTTP status: 503 Service Unavailable', 2],
  ['manifest unknown', 1],
])('a pull that fails once with "%s" is tried %i times', async (error, times) => {
  const { commands } = await failedBuild('FROM debian:12\n', [], [error])
  expect(commands.filter(command => command.includes(' pull --quiet --platform '))).toHaveLength(times)
})

test('the Dockerfile stays as it is, with our variables after each FROM', async () => {
  const { written } = await failedBuild('# a\nARG V=12\nFROM \\\n debian:$V\nRUN a && \\\n  b\nFROM scratch\nCOPY a /a')
  expect(written.replace(/^ARG APT_CONFIG .*$/gm, 'OURS')).toBe(
    '# a\nARG V=12\nFROM \\\n debian:$V\nOURS\nRUN a && \\\n  b\nFROM scratch\nOURS\nCOPY a /a\n',
  )
})

test('an image that is pinned by its digest is pulled by it, and built under an alias', async () => {
  const digest = 'a'.repeat(64)
  const [pinned, alias] = [`docker.io/library/debian:12@sha256:${digest}`, `localhost/andamio-base:${digest}`]
  const { written, commands } = await failedBuild(`ARG BASE=${pinned}\nFROM --platform=linux/amd64 $BASE AS one\n`)
  expect(written).toContain(`FROM --platform=linux/amd64 ${alias} AS one\n`)
  expect(commands.find(command => command.includes(' pull '))).toContain(pinned)
  expect(commands.find(command => command.includes(' tag '))).toContain(alias)
})

test('heredocs become arguments of the shell, or files', async () => {
  const { written } = await failedBuild(`FROM debian:12
RUN <<EOF
a "b"
EOF
RUN --mount=type=tmpfs,target=/x cat <<-'END' >/c && d
	$e
	END
RUN <<EOF
#!/usr/bin/env python3
print(1)
EOF
SHELL ["/bin/bash", "-c"]
RUN <<EOF
f
EOF
COPY --chmod=644 <<'a.txt' /a.txt
$b
a.txt
`)
  const instructions = written.split('\n').filter(line => /^(RUN|COPY)/.test(line))
  expect(instructions).toEqual([
    String.raw`RUN ["/bin/sh","-c","a \"b\"\n"]`,
    String.raw`RUN --mount=type=tmpfs,target=/x ["/bin/sh","-c","cat <<'END' >/c && d\n$e\nEND\n"]`,
    String.raw`RUN ["/bin/sh","-c","/usr/bin/env python3 /dev/stdin <<'EOF'\n#!/usr/bin/env python3\nprint(1)\nEOF\n"]`,
    String.raw`RUN ["/bin/bash","-c","f\n"]`,
    'COPY --chmod=644 .heredocs-16/a.txt /a.txt',
  ])
  expect(await readFile(join(folder, 'context/.heredocs-16/a.txt'), 'utf8')).toBe('$b\n')
  const { error } = await failedBuild('FROM debian:12\nCOPY <<EOF /a\n$HOME\nEOF\n')
  expect(error).toMatchObject({ code: 'dockerfile-invalid', place: '/notes/Dockerfile:2' })
})
