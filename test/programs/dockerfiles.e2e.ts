import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, expect } from 'vitest'
import { failureOf } from '../../engine/play/ending/stop.ts'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { type BuildEnvironment, withBuiltImage } from '../../kube/images/build.ts'
import { imageContext } from '../../kube/images/context.ts'
import { runTool } from '../../kube/images/tool.ts'
import { buildEnvironmentOf } from '../../lab/steps/sources/mirror.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { buildMirror, stepsToBuild } from '../../mirror/build-mirror.ts'
import { needImageBuilder } from '../support/image-builder.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

// Builds ordinary Dockerfiles on base images of the mirror, with the package sources of this machine, and runs what came
// of them in a chroot. No image may keep anything of this machine's settings.   npm run e2e -- dockerfiles   (root)
const password = 'correct-horse-battery'
const [address, port] = ['127.0.0.41', 8091]
const signal = new AbortController().signal
const patient = { timeoutSeconds: 600 }
const folder = useSharedFolder()

const emit: Emit = event => {
  if (event.type === 'notice') say(event.text)
  if (event.type === 'progress' && event.ended) say(`${event.task}: ${event.ended} after ${event.seconds.toFixed(0)} s`)
}
// Everything is built, whatever earlier runs have built.
const { cache: _, layerFolder: __, ...workshop } = buildEnvironmentOf({ lab: { source: 'mirror' }, emit, signal })

interface Built {
  /** Unpacked file system. */
  readonly root: string
  readonly config: { readonly Env: readonly string[]; readonly [field: string]: unknown }
  /** Everything that was built on top of the base image, unpacked, and the image's configuration as text. */
  readonly own: string
  readonly description: string
}

/** Writes an image's folder, builds what it needs, and unpacks it. */
async function built(
  name: string,
  files: Readonly<Record<string, string>>,
  more: BuildEnvironment = {},
): Promise<Built> {
  const context = await contextWith(name, files)
  const steps = context.bases.flatMap(({ reference }) => stepsForBase(reference))
  await buildMirror({ cacheFolder: cacheFolder(), signal, emit }, steps)
  const [root, own] = [join(folder, `${name}-root`), join(folder, `${name}-own`)]
  let description = ''
  const began = performance.now()
  await withBuiltImage(
    context,
    async ({ manifest, blobs }) => {
      const { config, layers } = JSON.parse(manifest.content.toString())
      const fileOf = (digest: string) => blobs.find(blob => blob.digest === digest) as unknown as { file: string }
      description = manifest.content.toString() + (await readFile(fileOf(config.digest).file, 'utf8'))
      for (const [index, { digest }] of layers.entries()) {
        await unpack(fileOf(digest).file, root)
        if (index === layers.length - 1) await unpack(fileOf(digest).file, own)
      }
      await cp(fileOf(config.digest).file, join(folder, `${name}.json`))
    },
    { ...workshop, ...more },
  )
  say(`${name} was built in ${((performance.now() - began) / 1000).toFixed(0)} s`)
  const { config } = JSON.parse(await readFile(join(folder, `${name}.json`), 'utf8'))
  return { root, own, config, description }
}

async function contextWith(name: string, files: Readonly<Record<string, string>>) {
  const context = join(folder, name)
  writeFiles(context, files)
  return imageContext(name, 'linux/amd64', context)
}

/** A layer removes a file of those below it by an empty one with this prefix. */
async function unpack(layer: string, root: string): Promise<void> {
  await mkdir(root, { recursive: true })
  await runTool('tar', ['-xzf', layer, '-C', root], patient)
  for (const entry of readdirSync(root, { recursive: true, encoding: 'utf8' })) {
    const [, path = '', removed] = /^(.*?)\.wh\.([^/]+)$/.exec(entry) ?? []
    if (removed === undefined) continue
    await rm(join(root, entry), { force: true })
    await rm(join(root, path, removed), { recursive: true, force: true })
  }
}

/** With /proc, as in a container: the loader needs it to resolve `$ORIGIN`, by which Node finds its libraries. */
async function inside({ root, config }: Built, command: string): Promise<string> {
  const shell = ['/usr/bin/env', '-i', ...config.Env, 'sh', '-c', command]
  await mkdir(join(root, 'proc'), { recursive: true })
  return (await runTool('unshare', ['--mount-proc', `--root=${root}`, ...shell], patient)).trim()
}

/** None of the settings that RUN used may be in what a build added. */
async function keepsNothing({ own, description }: Built): Promise<void> {
  const traces = ['/media/', password, '_PROXY', '_proxy', 'APT_CONFIG', 'NPM_CONFIG', 'PIP_CONFIG', 'SSL_CERT_FILE']
  for (const trace of traces) assert(!description.includes(trace), `${trace} is not in the image's description`)
  expect(readdirSync(own).includes('media'), 'a folder for the settings').toBe(false)
  const command = `grep -rlF -e ${password} -e /media/ca.crt ${own} || true`
  expect((await runTool('sh', ['-c', command], patient)).trim(), 'files with settings of this machine').toBe('')
}

beforeAll(async () => {
  await needImageBuilder()
})

step('debian:12 with apt-get install', async () => {
  const image = await built('notes', {
    Dockerfile: `FROM debian:12
RUN apt-get update \\
  # A comment between the lines.
  && apt-get install -y --no-install-recommends sqlite3 \\
  && rm -rf /var/lib/apt/lists/*
WORKDIR /data
USER www-data
CMD ["sqlite3", "--version"]
`,
  })
  assert(/^3\.\d+/.test(await inside(image, 'sqlite3 --version')), 'sqlite3 runs')
  expect([image.config.WorkingDir, image.config.User], 'the working directory and user').toEqual(['/data', 'www-data'])
  await keepsNothing(image)
  const sources = await readFile(join(image.root, 'etc/apt/sources.list.d/debian.sources'), 'utf8')
  assert(sources.includes('http://deb.debian.org/debian\n'), 'apt has the sources of the official image')
})

step('debian:13-slim with heredocs and a .dockerignore', async () => {
  const image = await built('heredocs', {
    Dockerfile: `FROM debian:13-slim
RUN <<EOF
set -e
echo one >/one
echo "$(cat /one) two" >/two
EOF
RUN cat <<-'EOF' >/three && echo end >>/three
	$HOME
	EOF
COPY <<"page.html" /srv/index.html
<p>"Hello"
page.html
COPY . /app
`,
    '.dockerignore': '*.log\nnode_modules\n!kept.log\n',
    'app.txt': 'x',
    'a.log': 'x',
    'kept.log': 'x',
    'node_modules/x/index.js': 'x',
  })
  expect(await inside(image, 'cat /two /three /srv/index.html'), 'the files').toBe('one two\n$HOME\nend\n<p>"Hello"')
  expect(await inside(image, 'cd /app && ls'), 'the files of the context').toBe('Dockerfile\napp.txt\nkept.log')
  await keepsNothing(image)
})

step('python:3.13-slim with pip install: the application of docs/guides/apps.md', async () => {
  const guide = await readFile(join(project, 'docs/guides/apps.md'), 'utf8')
  const shown = [...guide.matchAll(/^`guestbook\/([\w.]+)`:\n\n```\w+\n(.+?)^```$/gms)]
  const image = await built('guestbook', Object.fromEntries(shown.map(([, path, text]) => [path, text])))
  expect(await inside(image, 'python -c "import sys; print(sys.version_info[:2])"'), 'the version').toBe('(3, 13)')
  const command = ['chroot', '--userspec=10001:10001', image.root, '/usr/bin/env', '-i', ...image.config.Env]
  const serve = ['sh', '-c', `cd /app && exec uvicorn app:app --host ${address} --port ${port}`]
  const server = spawn(command[0] ?? '', [...command.slice(1), ...serve], { stdio: 'inherit' })
  try {
    const curl = ['--silent', '--fail', '--noproxy', '*', '--retry', '60', '--retry-delay', '1', '--retry-connrefused']
    const sign = [...curl, '-X', 'POST', `http://${address}:${port}/ada`]
    expect(await runTool('curl', sign, patient), 'the guests').toBe('["ada"]')
  } finally {
    server.kill()
  }
  await keepsNothing(image)
})

for (const base of ['python:3.11', 'python:3.15'])
  step(`${base} compiles an extension in C`, async () => {
    const install = 'pip install --no-cache-dir --no-binary markupsafe markupsafe==3.0.2'
    const image = await built(base.replace(/\W/g, '-'), { Dockerfile: `FROM ${base}\nRUN ${install}\n` })
    expect(await inside(image, 'python -c "import markupsafe._speedups as m; print(m.__name__)"'), 'it').toBe(
      'markupsafe._speedups',
    )
    await keepsNothing(image)
  })

for (const minor of ['3.14', '3.15'])
  step(`python:${minor}-slim has certificates, time zones and virtual environments`, async () => {
    const Dockerfile = `FROM python:${minor}-slim\nRUN python -m venv /venv && /venv/bin/pip install six==1.17.0\n`
    const image = await built(`python-${minor}-venv`.replace('.', '-'), { Dockerfile })
    const facts = [
      'platform.python_version()',
      "zoneinfo.ZoneInfo('Europe/Madrid')",
      'len(ssl.create_default_context().get_ca_certs()) > 100',
    ]
    const printed = await inside(image, `/venv/bin/python -c "import platform, six, ssl, zoneinfo; print(${facts})"`)
    expect(printed).toMatch(new RegExp(`^${minor}\\.\\d+ Europe/Madrid True$`))
  })

for (const base of ['python:3.11-slim', 'python:3.13-slim', 'python:3.15-slim'])
  step(`${base} takes what another stage has installed with --prefix`, async () => {
    const Dockerfile = `FROM ${base} AS build
RUN pip install --prefix=/install --use-pep517 --no-binary gunicorn gunicorn==23.0.0
FROM ${base}
COPY --from=build /install /usr/local
`
    const image = await built(base.replace(/\W/g, '-'), { Dockerfile })
    expect(await inside(image, 'gunicorn --version')).toContain('23.0.0')
  })

for (const major of [24, 26])
  step(`node:${major}-slim with npm ci`, async () => {
    const isNumber = 'sha512-41Cifkg6e8TylSpdtTpeLVMqvSBEVzTttHvERD741+pnZ8ANv0004MRL43QKPDlK9cGvNp6NZWZUBlbGXYxxng=='
    const app = { name: 'app', version: '1.0.0', dependencies: { 'is-number': '7.0.0' } }
    const packages = { '': app, 'node_modules/is-number': { version: '7.0.0', integrity: isNumber } }
    const image = await built(`node-${major}`, {
      Dockerfile: `FROM node:${major}-slim\nWORKDIR /app\nCOPY package*.json ./\nRUN npm ci --omit=dev\nCOPY . .\nUSER node\nCMD ["main.ts"]\n`,
      'package.json': JSON.stringify(app),
      'package-lock.json': JSON.stringify({ name: 'app', lockfileVersion: 3, requires: true, packages }),
      'main.ts':
        "import isNumber from 'is-number'\nconst is: boolean = isNumber('5')\nconsole.log(is, process.version)\n",
    })
    expect(await inside(image, 'cd /app && docker-entrypoint.sh main.ts')).toContain(`true v${major}.`)
    expect(image.config.User, 'the user').toBe('node')
    expect(await inside(image, 'id -u node'), "the user's number").toBe('1000')
    await keepsNothing(image)
  })

for (const minor of ['1.26', '1.27'])
  step(`golang:${minor} and a second stage`, async () => {
    const image = await built(`go-${minor}`, {
      Dockerfile: `ARG GO=${minor}
FROM golang:$GO AS build
WORKDIR /src
COPY go.* ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -o /out/app .
FROM debian:13-slim
COPY --from=build /out/app /usr/local/bin/app
ENTRYPOINT ["app"]
`,
      'go.mod': 'module example.org/app\n\ngo 1.25\n\nrequire github.com/google/uuid v1.6.0\n',
      'go.sum':
        'github.com/google/uuid v1.6.0 h1:NIvaJDMOsjHA8n1jAhLSgzrAzy1Hgr+hNrb57e+94F0=\ngithub.com/google/uuid v1.6.0/go.mod h1:TIyPZe4MgqvfeYDBFedMoGGpEw/LqOeaOT+nhxU+yHo=\n',
      'main.go':
        'package main\n\nimport (\n\t"fmt"\n\t"github.com/google/uuid"\n)\n\nfunc main() { fmt.Println(len(uuid.NewString())) }\n',
    })
    expect(await inside(image, 'app'), 'what the program prints').toBe('36')
    expect(readdirSync(join(image.own, 'usr/local')), 'what the last stage adds').toEqual(['bin'])
    await keepsNothing(image)
  })

step('a build sees the settings of this machine, and the image keeps none', async () => {
  const before = { ...process.env }
  const npmrc = join(folder, 'npmrc')
  await writeFile(npmrc, `//npm.example.org/:_authToken=${password}\nprefix=/home/me\n`)
  Object.assign(process.env, {
    https_proxy: `http://me:${password}@127.0.0.1:9`,
    NPM_CONFIG_USERCONFIG: npmrc,
    PIP_INDEX_URL: `https://me:${password}@pip.example.org/simple`,
  })
  const seen = `test "\${https_proxy#*@}" = 127.0.0.1:9 && test -s "$SSL_CERT_FILE" \\
  && grep -q '^//npm.example.org/:_authToken=.' "$NPM_CONFIG_GLOBALCONFIG" && ! grep prefix "$NPM_CONFIG_GLOBALCONFIG" \\
  && grep -q '^index-url = https://me:.*@pip.example.org/simple$' "$PIP_CONFIG_FILE"`
  try {
    const dockerfile = 'FROM debian:12\nCOPY see.sh /\nRUN sh -e /see.sh\n'
    await keepsNothing(await built('settings', { Dockerfile: dockerfile, 'see.sh': seen }))
    const careless = built('careless', { Dockerfile: 'FROM debian:12\nRUN env >/settings\n' })
    expect(await codeOf(careless), 'an image with a password').toBe('image-holds-secret')
    const talking = await failed('talking', 'FROM debian:12\nRUN env; false\n')
    assert(talking.includes('me:***@') && !talking.includes(password), 'output shows no password')
  } finally {
    for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name]
    Object.assign(process.env, before)
  }
})

step('an edit repeats only the instructions after it', async () => {
  const Dockerfile = 'FROM debian:13\nRUN date +%N >/installed\nCOPY source /\n'
  const read = async (source: string) => {
    const { root } = await built(source, { Dockerfile, source }, { layerFolder: join(folder, 'layers') })
    return Promise.all(['installed', 'source'].map(name => readFile(join(root, name), 'utf8')))
  }
  const [installed] = await read('first')
  expect(await read('edited'), 'the second image').toEqual([installed, 'edited'])
})

step('errors name the line of the Dockerfile', async () => {
  const told = await failed('broken', 'FROM debian:12\n\nRUN true\nRUN echo why it failed; \\\n  exit 3\n')
  for (const part of ['/broken/Dockerfile:4"', 'why it failed', 'image-build-failed'])
    assert(told.includes(part), `the error has ${part}: ${told}`)
  const unknown = await failed('unknown', 'FROM scratch\nFROM 127.0.0.1:9/alpine:3.22\n')
  for (const part of ['/unknown/Dockerfile:2"', 'registry-unreachable', 'python:3.13-slim'])
    assert(unknown.includes(part), `the error has ${part}: ${unknown}`)
})

step('a second build has nothing to do', async () => {
  for (const name of ['notes', 'heredocs', 'guestbook', 'node-26', 'go-1.27']) {
    const began = performance.now()
    const { tag, bases = [] } = imageContext(name, 'linux/amd64', join(folder, name))
    const took = performance.now() - began
    figure(`reading the tag of ${name}`, took, { atMost: 200 }, 'ms')
    expect(tag, 'its tag').toEqual(imageContext(name, 'linux/amd64', join(folder, name)).tag)
    const steps = bases.flatMap(({ reference }) => stepsForBase(reference))
    expect(await stepsToBuild(cacheFolder(), steps), 'base images to build').toEqual([])
  }
})

const codeOf = (build: Promise<unknown>) =>
  build.then(
    () => 'built',
    error => failureOf(error).code,
  )

/** The error of a build, as text. */
const failed = (name: string, dockerfile: string): Promise<string> =>
  built(name, { Dockerfile: dockerfile }).then(
    () => 'built',
    error => JSON.stringify(failureOf(error)),
  )
