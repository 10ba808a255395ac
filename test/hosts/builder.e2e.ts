/**
 * With `source: upstream`, a host builds and pushes the images, for an operator who has only Node; failed builds are
 * explained, and the next run continues. The hosts are containers, and Docker Hub is a stand-in. Needs root.
 */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { cacheFolder } from '../../engine/play/folders.ts'
import { put } from '../../kube/images/buildah.ts'
import { privateRegistry, startHub } from '../support/builder/hub.ts'
import { failureWith, makeOperator, runInImage, startPrograms } from '../support/builder/operator.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { equal, figure, holds, proof, prove } from '../support/proof.ts'
import { changedIds } from '../support/run-playbook.ts'
import { addBaseImages } from '../support/second-upstream/docker-hub.ts'

const {
  hosts: [host],
  gateway,
  sshConfig,
  folder,
  remove,
} = await startNativeHosts(['one'], { volumes: ['/var/lib/andamio', '/var/lib/containers'] })
await addBaseImages(join(folder, 'hub'), cacheFolder(), ['debian:13'])
const hub = await startHub(join(folder, 'hub'), gateway)
const { push, build, env } = await makeOperator(folder, {
  static: { sshConfig },
  hosts: { one: { groups: ['registry', 'builder'] } },
})
const run = (name: string, ...command: string[]) => host.sh(runInImage(host.address, name, command))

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

async function steps(): Promise<void> {
  await host.sh(hub.hostScript)

  await prove('a rate limit is named', async () => {
    hub.isRateLimited = true
    failureWith('registry-rate-limit', await build(app, options))
    hub.isRateLimited = false
  })

  await prove('target, arguments, another Dockerfile, links and ignored files', async () => {
    equal((await build(app, options)).exit, 0, 'exit status')
    const seen = await run('app', 'sh', '-c', 'cat /mode; readlink /app/link; find /app -name año.txt | wc -l; ls /app')
    equal(seen.split('\n'), [options.args.MODE, 'main.txt', '1', 'deploy', 'link', 'long', 'main.txt'], 'the image')
  })

  await prove("the default lab's images are built as predicted, and their programs start", async () => {
    const vars = { 'file-manager': { variant: 'advanced2' } }
    const predicted = changedIds(await push(vars, {}, '--check'))
    const first = await push(vars)
    equal([first.exit, changedIds(first)], [0, predicted], 'exit status and changes')
    equal(predicted.length, 3, 'images')
    await startPrograms(host)
    const second = await push(vars)
    equal([second.exit, changedIds(second)], [0, []], 'a second run')
  })

  await prove('an edit reuses base image and layers; a large context is streamed', async () => {
    const [installed, requests] = [await run('app', 'cat', '/installed'), hub.requests]
    const { exit, end } = await build({ ...app, 'main.txt': 'second', large: randomBytes(150e6) }, options)
    equal([exit, hub.requests], [0, requests], 'exit status, and requests to Docker Hub')
    equal(await run('app', 'cat', '/installed', '/app/link'), `${installed}\nsecond`, 'the image')
    figure('peak memory with a context of 150 MB', (end?.memoryBytes ?? Infinity) / 1e6, { atMost: 150 }, 'MB')
  })

  await prove('the layer cache notices changes of mounted files, modes, arguments and earlier stages', async () => {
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
      equal(seen.split('\n'), [mode, value, value], 'the image')
    }
  })

  await prove('a failed instruction and a misspelt base image are shown with their lines', async () => {
    const broken = await build({ Dockerfile: 'FROM debian:13\n\nRUN echo why it failed; exit 3\n' })
    const { place = '', stderr = [] } = failureWith('image-build-failed', broken)
    holds(place.endsWith('Dockerfile:3') && stderr.includes('why it failed'), 'the error has line and output')
    failureWith('base-image-unknown', await build({ Dockerfile: 'FROM debain:13\n' }))
    failureWith('registry-unreachable', await build({ Dockerfile: 'FROM 127.0.0.1:9/debian:13\n' }))
  })

  await prove(
    'a private base image is pulled with the login of this machine, which the host does not keep',
    async () => {
      const files = { Dockerfile: `FROM ${privateRegistry.name}/library/debian:13\nRUN true\n` }
      holds(
        failureWith('base-image-unknown', await build(files)).next?.includes('docker login') === true,
        'it asks for a login',
      )
      const auth = btoa(privateRegistry.login)
      await put(join(env.DOCKER_CONFIG, 'config.json'), JSON.stringify({ auths: { [privateRegistry.name]: { auth } } }))
      equal((await build(files)).exit, 0, 'exit status')
      equal(await host.sh('find /run /root /var/lib/andamio -name auth.json'), '', 'logins on the host')
    },
  )

  await prove('a full disk is named and freed', async () => {
    await host.sh('rm -rf /run/andamio-builder; mount -t tmpfs -o size=250m small /var/lib/andamio/builder')
    const files = { Dockerfile: 'FROM debian:13\nRUN head -c 300M /dev/zero >/large && rm /large\n' }
    failureWith('builder-disk-full', await build(files))
    equal(await host.sh('ls /var/lib/andamio/builder; umount /var/lib/andamio/builder'), '', 'files left')
    equal((await build(files)).exit, 0, 'exit status with a larger disk')
  })
}

await proof('builds on a host', steps, async () => {
  hub.stop()
  await remove()
})
