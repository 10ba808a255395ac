import { chmodSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { deployment, documentsOf } from '../../../kube/manifest/testing/objects.ts'
import { wordFinding } from './finding.ts'
import { findProgramProblems } from './unrunnable-programs.ts'

/** The context has `tally` and `lib/tally` with the mode 644, and `good` with 755. Returns severities and texts. */
function inspect(dockerfile: string, container: object = {}, { generated = '', ignored = '', replicas = 1 } = {}) {
  const files = { Dockerfile: dockerfile.replaceAll(' / ', '\n'), '.dockerignore': ignored }
  const folder = writeFolder({ ...files, tally: '', 'lib/tally': '', good: '' })
  chmodSync(join(folder, 'good'), 0o755)
  symlinkSync('/usr/bin', join(folder, 'lib/bin'))
  const build = {
    name: 'web',
    folder,
    dockerfile: join(folder, 'Dockerfile'),
    ...(generated && { generated: [join(folder, generated)] }),
  }
  const documents = documentsOf([deployment('web', { container, spec: { replicas } })])
  return findProgramProblems(new Catalog('demo', [{ name: 'shop', documents }]).objects, () => build).map(finding => {
    const { severity, place = '', message, next } = { ...finding, ...wordFinding(finding) }
    return `${severity} ${place.replace(/.*\//, '')} ${message}. ${next}`
  })
}

const starts = (...command: readonly string[]) => ({ command })

test.each([
  ['FROM python:3.13-slim / COPY tally . / RUN ./tally', {}, /^error Dockerfile:3 The build runs \.\/tally/],
  [
    'FROM maven AS a / COPY . . / RUN --mount=type=cache,target=/m A=b ./tally package && ls / FROM a',
    {},
    /^error Dockerfile:3/,
  ],
  [
    'FROM maven / WORKDIR app / COPY lib ./ / RUN apt-get update / RUN dos2unix tally && ./tally',
    {},
    /^error Dockerfile:5/,
  ],
  ['FROM python:3.13-slim / COPY tally . / CMD ./tally', {}, /^error Dockerfile:3 The image web:1 starts/],
  ['FROM node:24 / COPY tally . / CMD ./tally', {}, /^error/],
  ['FROM nginx / COPY ["tally", "/start"] / ENTRYPOINT ["/start"]', {}, /^error/],
  ['FROM scratch / COPY tally /usr/local/bin/tally', starts('tally'), /^error {2}Deployment default\/web starts tally/],
  ['FROM alpine / COPY tally /usr/local/bin', { args: ['tally'] }, /^error/],
  [
    'FROM alpine / COPY good /app/tally / COPY . /app',
    { ...starts('sh', '-c', 'exec ./tally a'), workingDir: '/app' },
    /^error/,
  ],
])('a program without its execute bit: %s', (dockerfile, container, expected) => {
  const found = inspect(dockerfile, container)
  expect(found).toEqual([expect.stringMatching(expected)])
  expect(found[0]).toMatch(
    /tally is not executable\. Run `chmod \+x .*tally'?`, or write `COPY --chmod=755` at .*Dockerfile:\d/,
  )
})

test.each([
  [
    'FROM scratch / COPY good /usr/local/bin/counter',
    starts('good'),
    /^error.*Dockerfile:2 renames good to \/usr\/local\/bin\/counter/,
  ],
  ['FROM alpine / COPY good /usr/local/bin/counter', starts('good'), /^warning.*renames good/],
  ['FROM alpine / RUN apk add curl / COPY good /app/', starts('good'), /^warning.*copies good/],
  ['FROM alpine / COPY good /app/', starts('good'), /^warning.*copies good to \/app\/good/],
  ['FROM scratch / COPY good /good', starts('/other'), /^error.*starts \/other, which is not in the image/],
  ['FROM scratch / COPY good /good / CMD /good', {}, /^error Dockerfile:3.*without a shell/],
  [
    'FROM scratch / COPY lib /tally',
    starts('/tally'),
    /^error.*starts \/tally, which is a folder: .*Dockerfile:2 copies .*lib/,
  ],
])('a program that the image lacks: %s', (dockerfile, container, expected) => {
  expect(inspect(dockerfile, container)).toEqual([expect.stringMatching(expected)])
})

test.each([
  ['FROM alpine / COPY good . / RUN ./good / CMD ./good', {}],
  ['FROM alpine / COPY --chmod=755 tally . / RUN ./tally', {}],
  ['FROM alpine / COPY tally . / RUN chmod +x tally && ./tally / CMD ./tally', {}],
  ['FROM alpine / COPY . . / RUN make / CMD ["./tally"]', {}],
  ['FROM alpine / COPY tally . / RUN sh ./tally / CMD ["sh", "tally"]', {}],
  ['FROM alpine / COPY tally . / RUN ./tally || true', {}],
  ['FROM alpine / COPY tally . / RUN ./tally; true', {}],
  ['FROM alpine / COPY . . / RUN cd lib && ./tally', {}],
  ['FROM alpine / COPY tally . / RUN --mount=source=good,target=/tally ./tally', {}],
  ['FROM alpine / COPY tally . / SHELL ["sh"] / RUN ./tally', {}],
  ['FROM alpine AS unused / COPY tally . / RUN ./tally / FROM alpine', {}],
  ['FROM alpine / COPY tally /a / COPY good /a', starts('/a')],
  ['FROM alpine / COPY tally /a/ / COPY --from=golang /go/bin /a', starts('/a/tally')],
  ['FROM alpine / COPY tally /a/ / COPY g* /a/', starts('/a/tally')],
  ['FROM alpine / COPY tally /a / COPY good $TO', starts('/a')],
  ['FROM ana/base / COPY tally /app/ / COPY good tally', starts('/app/tally')],
  ['FROM node:24 / COPY tally . / CMD ["./tally"]', {}],
  ['FROM ana/base / COPY tally /tally / CMD ["/tally"]', {}],
  ['FROM alpine / COPY tally . / ENTRYPOINT ["sh"] / CMD ["./tally"]', {}],
  ['FROM alpine / COPY . . / CMD ./tally', starts('/good')],
  ['FROM alpine / COPY tally /a/', { ...starts('/a/tally'), volumeMounts: [{ name: 'a', mountPath: '/a' }] }],
  ['FROM alpine / COPY good /good', starts('sleep')],
  ['FROM scratch / COPY good /app/ / ENV PATH=/app', starts('good')],
  ['FROM scratch / COPY good /good', starts('$(PROGRAM)')],
  ['FROM scratch / ADD root.tar.gz /', starts('/bin/sh')],
  ['FROM scratch / COPY lib /', starts('/bin/tally')],
  ['FROM golang AS build / FROM scratch / COPY --from=build /a /a', starts('/a')],
  ['FROM alpine / COPY lib /usr/local/bin/ / CMD . /usr/local/bin/tally && s', {}],
  ['FROM debian:13 / COPY tally /etc/tally/tally.conf / RUN apt-get install tally / CMD ["tally"]', {}],
  ['FROM alpine AS base / FROM base', starts('/a')],
])('no finding: %s', (dockerfile, container) => expect(inspect(dockerfile, container)).toEqual([]))

test('a file that .dockerignore leaves out does not replace a program', () => {
  expect(inspect('FROM scratch / COPY good /tally / COPY . /', starts('/tally'), { ignored: 'tally' })).toEqual([])
})

test('what a command creates may run, but only under the name that COPY gives it', () => {
  const dockerfile = 'FROM scratch / COPY server /counter / COPY tally /tally'
  const check = (program: string, generated: string) => inspect(dockerfile, starts(program), { generated })
  expect([check('/counter', 'server'), check('/tally', 'tally')]).toEqual([[], []])
  expect(check('/server', 'server')).toEqual([expect.stringMatching(/^error.*renames server to \/counter/)])
  expect(check('/tally', 'server')).toEqual([expect.stringMatching(/^warning.*not executable/)])
})

test('a workload without pods only gets advice', () => {
  expect(inspect('FROM scratch / COPY tally /a', starts('/a'), { replicas: 0 })).toEqual([
    expect.stringMatching(/^warning/),
  ])
})
