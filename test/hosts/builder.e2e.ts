/**
 * With `source: upstream`, a host builds and pushes the images, for an operator who has only Node; failed builds are
 * explained, and the next run continues. The hosts are containers, and Docker Hub is a stand-in. Needs root.
 */

import assert from 'node:assert'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeFileWithParents } from '../../kube/images/buildah.ts'
import { privateRegistry, startHub } from '../support/builder/hub.ts'
import { failureWith, makeOperator, runInImage, startPrograms } from '../support/builder/operator.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { changedIds } from '../support/run-playbook.ts'
import { addBaseImages } from '../support/second-upstream/docker-hub.ts'
import { step } from '../support/step.ts'

const {
  hosts: [host],
  gateway,
  sshConfig,
  folder,
  remove,
} = await startNativeHosts(['one'], { volumes: ['/var/lib/andamio', '/var/lib/containers'] })
await addBaseImages(join(folder, 'hub'), cacheFolder(), ['debian:13'])
const hub = await startHub(join(folder, 'hub'), gateway)
const { push, build, env, readPullLogin } = await makeOperator(folder, {
  static: { sshConfig },
  hosts: { one: { groups: ['registry', 'builder'] } },
})
const run = async (name: string, ...command: string[]) =>
  host.sh(runInImage(host.address, await readPullLogin(), name, command))

const app = {
  'deploy/Dockerfile.prod': `# syntax=docker/dockerfile:1
FROM debian:13 AS base
SHELL ["/bin/bash", "-c"]
RUN --mount=type=cache,target=/cache [[ -d /cache ]] && date +%N >/installed
FROM base AS final
ARG MODE=default
COPY --link . /app
RUN <<END
echo "$MODE" >/mode
END
FROM no-such-image AS unused
`,
  '.dockerignore': '*.secret\n',
  'key.secret': 'ignored',
  [`${'long/'.repeat(30)}año.txt`]: 'long name',
  'main.txt': 'first',
  link: '-> main.txt',
}
const options = { target: 'final', args: { MODE: "a lab's $mode" } }

beforeAll(async () => {
  await host.sh(hub.hostScript)
})

step('a rate limit is named', async () => {
  hub.isRateLimited = true
  failureWith('registry-rate-limit', await build(app, options))
  hub.isRateLimited = false
})

step('target, arguments, another Dockerfile, links and ignored files', async () => {
  expect((await build(app, options)).exit, 'exit status').toBe(0)
  const seen = await run('app', 'sh', '-c', 'cat /mode; readlink /app/link; find /app -name año.txt | wc -l; ls /app')
  expect(seen.split('\n'), 'the image').toEqual([
    options.args.MODE,
    'main.txt',
    '1',
    'deploy',
    'link',
    'long',
    'main.txt',
  ])
})

step("the default lab's images are built as predicted, and their programs start", async () => {
  const vars = { 'file-manager': { variant: 'advanced2' } }
  const predicted = changedIds(await push(vars, {}, '--check'))
  const first = await push(vars)
  expect([first.exit, changedIds(first)], 'exit status and changes').toEqual([0, predicted])
  expect(predicted.length, 'images').toBe(3)
  await startPrograms(host, await readPullLogin())
  const second = await push(vars)
  expect([second.exit, changedIds(second)], 'a second run').toEqual([0, []])
})

step('an edit reuses base image and layers; a large context is built', async () => {
  const [installed, requests] = [await run('app', 'cat', '/installed'), hub.requests]
  const { exit } = await build({ ...app, 'main.txt': 'second', large: randomBytes(150e6) }, options)
  expect([exit, hub.requests], 'exit status, and requests to Docker Hub').toEqual([0, requests])
  expect(await run('app', 'cat', '/installed', '/app/link'), 'the image').toBe(`${installed}\nsecond`)
})

step('the layer cache notices changes of mounted files, modes, arguments and earlier stages', async () => {
  const Dockerfile = (mode: string) => `FROM debian:13 AS mount
RUN --mount=type=bind,source=input,target=/input cp /input /mounted
FROM debian:13 AS argument
ARG VALUE
RUN echo $VALUE >/argument
FROM debian:13
COPY --chmod=${mode} constant /
COPY --from=mount /mounted /
COPY --from=argument /argument /
`
  for (const [mode, value] of [
    ['600', 'a'],
    ['644', 'a'],
    ['644', 'b'],
  ] as const) {
    await build({ Dockerfile: Dockerfile(mode), input: `${value}\n`, constant: '' }, { args: { VALUE: value } })
    const seen = await run('app', 'sh', '-c', 'stat -c %a /constant; cat /mounted /argument')
    expect(seen.split('\n'), 'the image').toEqual([mode, value, value])
  }
})

step('a failed instruction and a misspelt base image are shown with their lines', async () => {
  const broken = await build({ Dockerfile: 'FROM debian:13\n\nRUN echo why it failed; exit 3\n' })
  const { place = '', stderr = [] } = failureWith('image-build-failed', broken)
  assert(place.endsWith('Dockerfile:3') && stderr.includes('why it failed'), 'the error has line and output')
  failureWith('base-image-unknown', await build({ Dockerfile: 'FROM debain:13\n' }))
  failureWith('registry-unreachable', await build({ Dockerfile: 'FROM 127.0.0.1:9/debian:13\n' }))
})

step('a private base image is pulled with the login of this machine, which the host does not keep', async () => {
  const files = { Dockerfile: `FROM ${privateRegistry.name}/library/debian:13\nRUN true\n` }
  assert(
    failureWith('base-image-unknown', await build(files)).next?.includes('docker login') === true,
    'it asks for a login',
  )
  const auth = btoa(privateRegistry.login)
  await writeFileWithParents(
    join(env.DOCKER_CONFIG, 'config.json'),
    JSON.stringify({ auths: { [privateRegistry.name]: { auth } } }),
  )
  expect((await build(files)).exit, 'exit status').toBe(0)
  expect(await host.sh('find /run /root /var/lib/andamio -name auth.json'), 'logins on the host').toBe('')
})

step('a full disk is named and freed', async () => {
  await host.sh('rm -rf /run/andamio-builder; mount -t tmpfs -o size=250m small /var/lib/andamio/builder')
  const files = { Dockerfile: 'FROM debian:13\nRUN head -c 300M /dev/zero >/large && rm /large\n' }
  failureWith('builder-disk-full', await build(files))
  expect(await host.sh('ls /var/lib/andamio/builder; umount /var/lib/andamio/builder'), 'files left').toBe('')
  expect((await build(files)).exit, 'exit status with a larger disk').toBe(0)
})

afterAll(async () => {
  hub.stop()
  await remove()
})
