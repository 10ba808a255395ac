// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Compose

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { writeFiles } from '../../../../engine/testing/files.ts'
import { needs } from '../../../../engine/testing/needs.ts'
import type { Container, PodSpec } from '../../../../kube/api/schema.ts'
import { findMirrorBaseImage } from '../../../../kube/images/base-images.ts'
import { readBuild } from '../../../../kube/images/context.ts'
import { parseManifests } from '../../../../kube/manifest/read/parse.ts'
import { fieldAt } from '../../../../kube/manifest/read/parsed.ts'
import { findOutdatedCopy } from '../../check/build-settings.ts'
import { toBuild } from '../../read/dockerfile.ts'
import { type Files, writeProject } from '../../testing/project.ts'
import { findComposeFiles, readCompose } from './config.ts'
import { convertCompose } from './convert.ts'

async function convert(services: object, files: Files = {}, more: object = {}) {
  const root = writeProject({ 'compose.yaml': stringify({ services, ...more }), ...files })
  const conversion = convertCompose(await readCompose(findComposeFiles(root)), root)
  const text = [...conversion.files].flatMap(([name, text]) => (name.endsWith('.yaml') ? text : [])).join('---\n')
  const objects = parseManifests(text, 'all.yaml').objects.map(({ object }) => object)
  const specs = Object.fromEntries(objects.map(({ kind, metadata, spec }) => [`${kind} ${metadata.name}`, spec]))
  const podOf = (name: string) => fieldAt(specs, [`Deployment ${name}`, 'template', 'spec']) as unknown as PodSpec
  return {
    ...conversion,
    root,
    text,
    specs,
    podOf,
    containerOf: (name: string) => podOf(name).containers[0] as Container,
  }
}

test('several Compose files without a usual name are a question', () => {
  const root = writeProject({ 'compose.dev.yaml': '', 'compose.prod.yaml': '' })
  expect(() => findComposeFiles(root)).toThrow('several Compose files')
})

test.each([
  ['started:db', 'starting without db\n'],
  ['healthy:db', 'waiting for db\nwaiting for db\n'],
])('after two minutes, the wait %s prints %j', (dependency, output) => {
  // The status of getent(1) is 2 for an unknown name. This name appears at the third question.
  const getent = 'getent() { [ "$2" = db.shop.svc.cluster.local. ] && ((++asked > 2)) || return 2; }'
  const script = `${getent}; sleep() { :; }; SECONDS=120; . "$0"`
  const args = ['-c', script, join(import.meta.dirname, 'depends-on.sh'), dependency]
  expect(execFileSync('bash', args, { env: { ...process.env, NAMESPACE: 'shop' }, encoding: 'utf8' })).toBe(output)
})

describe.runIf(needs('docker-compose'))('Compose', { timeout: 60_000 }, () => {
  test('services get names, ports, claims and an order', async () => {
    const depends_on = { db: { condition: 'service_started' }, seed: { condition: 'service_completed_successfully' } }
    const { specs, podOf, containerOf, forwards, images, warnings } = await convert(
      {
        web: { build: '.', ports: ['80:3000'], depends_on, mem_limit: '1g' },
        seed: { build: '.', command: 'npm run seed' },
        db: {
          image: 'postgres',
          container_name: 'store',
          ports: ['127.0.0.1:5432:5432'],
          volumes: ['db_data:/var/lib/postgresql'],
        },
        debug: { image: 'adminer', profiles: ['debug'] },
      },
      { 'compose.override.yaml': 'services: { web: { environment: { CACHE: "on" } } }' },
      { volumes: { db_data: null } },
    )
    expect(specs).toMatchObject({
      'Service web': { type: 'NodePort', ports: [{ port: 3000 }] },
      'Service db': { clusterIP: 'None' },
      'Service store': { selector: { app: 'db' } },
      'Deployment db': { minReadySeconds: 10, strategy: { type: 'Recreate' } },
      'PersistentVolumeClaim db-data': {},
      'Job seed': { template: { spec: { containers: [{ args: ['npm', 'run', 'seed'] }] } } },
    })
    expect(specs['Service db-local']).not.toHaveProperty('type')
    expect(containerOf('web')).toMatchObject({
      env: [{ name: 'CACHE', value: 'on' }],
      readinessProbe: { tcpSocket: { port: 3000 } },
      resources: { requests: { memory: '0' }, limits: { memory: '1024Mi' } },
    })
    expect(podOf('web').initContainers).toMatchObject([{ image: 'depends-on', args: ['started:db'] }])
    expect([forwards, images.size]).toEqual([['5432:default/db-local:5432', '8080:default/web:3000'], 2])
    expect(warnings).toEqual([expect.stringMatching(/^debug: left out/), expect.stringMatching(/^web: .*Job seed/)])
  })

  test('no value of an env file or of the shell gets into a manifest or the entry', async () => {
    vi.stubEnv('FROM_SHELL', 'hidden-3')
    const environment = [
      'PASSWORD=${PW}',
      'URL=pg://${NAME:-me}:${PW}@db',
      'FROM_SHELL',
      'KEY=k$UNSET',
      'COST=$$1 $$(a)',
    ]
    const healthcheck = { test: ['CMD', 'echo', '-p${PW}', "it's $$1"] }
    const { text, images, warnings, secrets, containerOf, root } = await convert(
      {
        web: {
          build: { context: '.', args: ['NPM_TOKEN'] },
          env_file: 'web.env',
          environment,
          healthcheck,
          ports: ['${PORT}'],
        },
      },
      { '.env': '\ufeffexport PW="hidden-1"\r\nPORT=81\r\nNPM_TOKEN=hidden-4', 'web.env': 'A="hidden-2\nmore"' },
    )
    expect(JSON.stringify([text, [...images], warnings])).not.toMatch(/hidden|«/)
    expect(secrets).toEqual({ env: { envFile: [join(root, '.env')] }, 'web-env': { envFile: [join(root, 'web.env')] } })
    const { env = [], readinessProbe } = containerOf('web')
    expect(env.map(({ name, value, valueFrom }) => `${name}=${value ?? `<${valueFrom?.secretKeyRef?.key}>`}`)).toEqual([
      ...['FROM_SHELL=<FROM_SHELL>', 'DOTENV_UNSET=<UNSET>', 'PASSWORD=<PW>'],
      ...['COST=$1 $$(a)', 'KEY=k$(DOTENV_UNSET)', 'URL=pg://me:$(PASSWORD)@db'],
    ])
    const probe = readinessProbe?.exec?.command?.slice(1)
    expect(String(execFileSync('/bin/sh', probe, { env: { PASSWORD: 'a  b' } }))).toBe("-pa  b it's $1\n")
    expect(warnings.join()).toMatch(/defaults of NAME,.*build argument NPM_TOKEN.*set FROM_SHELL, UNSET in/)
  })

  test('neither does a value of an included or an extended project', async () => {
    const { text, secrets, containerOf, root } = await convert(
      {
        web: {
          extends: { file: 'db/base.yaml', service: 'base' },
          env_file: ['${STAGE:-dev}.env', { path: 'optional.env', required: false }],
        },
      },
      {
        'dev.env': 'A=hidden-1',
        'db/base.yaml': 'services: { base: { image: web, env_file: db.env } }',
        'db/db.yaml': 'services: { db: { image: db, env_file: db.env, environment: ["B=${PW:-none}", TOKEN] } }',
        'db/db.env': 'C=hidden-2',
        'db/.env': 'PW=hidden-3\nTOKEN=hidden-4',
      },
      { include: ['db/db.yaml'] },
    )
    expect(text).not.toContain('hidden')
    expect(containerOf('db').env).toEqual([{ name: 'B', value: 'none' }])
    expect(containerOf('web').envFrom).toHaveLength(2)
    expect(Object.values(secrets)).toEqual(['db/db.env', 'dev.env'].map(file => ({ envFile: [join(root, file)] })))
  })

  test('a user from unset variables is left out, and does not become root', async () => {
    const web = { image: 'web', user: '${WEB_UID}:${WEB_GID}' }
    const unset = await convert({ web })
    expect(unset.containerOf('web').securityContext).toBeUndefined()
    expect(unset.warnings).toEqual([expect.stringContaining('user $WEB_UID:$WEB_GID is not carried over')])
    const set = await convert({ web }, { '.env': 'WEB_UID=7\nWEB_GID=8' })
    expect(set.containerOf('web').securityContext).toEqual({ runAsUser: 7, runAsGroup: 8 })
  })

  test('the profiles are listed if every service has one', async () => {
    await expect(convert({ web: { image: 'web', profiles: ['app', 'all'] } })).rejects.toMatchObject({
      failure: { cause: 'The profiles are app, all.', next: expect.stringContaining('COMPOSE_PROFILES=app') },
    })
    const example = { '.env-sample': 'export COMPOSE_PROFILES=app' }
    await expect(convert({ web: { image: 'web', profiles: ['app'] } }, example)).rejects.toMatchObject({
      failure: { next: expect.stringContaining('.env-sample, which selects profiles') },
    })
  })

  test.each([
    [{ image: 'web:${TAG}' }, /needs TAG for services.web.image/],
    [{ image: 'web', ports: ['${WEB_PORT}:${WEB_PORT}'] }, /needs WEB_PORT/],
    [{ image: 'web', prots: [] }, /cannot read/],
  ])('%j is refused', async (web, message) => {
    await expect(convert({ web })).rejects.toThrow(message)
  })

  test('a volume with a default is converted, or needs Compose 5', async () => {
    const result = convert({ web: { image: 'web', volumes: ['${CONF:-./conf}:/conf:ro'] } }, { 'conf/a.conf': '' })
    if (/^v?2\./.test(execFileSync('docker-compose', ['version', '--short'], { encoding: 'utf8' })))
      await expect(result).rejects.toThrow('needs Docker Compose 5')
    else expect((await result).containerOf('web').volumeMounts).toMatchObject([{ mountPath: '/conf' }])
  })

  test('a forbidden name is replaced where it is a host name', async () => {
    const environment = { DB_HOST: 'my_db', DB_NAME: 'my_db', PEER: 'my_db:1', URL: 'pg://my_db:1x@my_db:5432/my_db' }
    const image = 'nginx'
    const { containerOf, specs, warnings } = await convert({ my_db: { image }, 'my-db': { image, environment } })
    expect(containerOf('my-db').env?.map(({ value }) => value)).toEqual([
      'my-db-2',
      'my_db',
      'my-db-2:1',
      'pg://my_db:1x@my-db-2:5432/my_db',
    ])
    expect(specs).toHaveProperty(['Service my-db-2'])
    expect(warnings).toEqual([expect.stringMatching(/forbids the host name my_db.*write my-db-2: \S+my-db.yaml$/)])
  })

  test('a forbidden name is a warning only where a file uses it', async () => {
    const { warnings } = await convert(
      { api: { image: 'shop_api', container_name: 'shop_api' }, db: { image: 'postgres', container_name: 'shop_db' } },
      {
        'README.md': 'shop_api',
        Makefile: 'docker logs shop_api',
        'db.py': 'import shop_api_client\nhost = "shop_db"',
      },
    )
    expect(warnings).toEqual([expect.stringMatching(/host name shop_db.*write db: \S+db.py:2$/)])
  })

  test('a service that may end is named, and nothing waits for it', async () => {
    const healthy = { condition: 'service_healthy' }
    const started = { condition: 'service_started' }
    const healthcheck = { test: 'true' }
    const { warnings, podOf } = await convert(
      {
        web: { build: 'web', depends_on: { seed: started, cache: started, db: healthy, api: healthy } },
        api: { build: '.', expose: ['81'], healthcheck },
        db: { image: 'postgres', healthcheck },
        cache: { image: 'redis', command: '--appendonly yes' },
        worker: { build: '.', restart: 'always' },
        seed: { build: '.' },
        report: { build: '.' },
      },
      { Dockerfile: 'FROM python', 'web/Dockerfile': 'FROM python\nEXPOSE 80' },
    )
    expect(podOf('web').initContainers?.[0]?.args).toEqual(['healthy:api:81', 'started:cache', 'healthy:db'])
    expect(warnings).toEqual([
      expect.stringMatching(/^report: .*`restart: "no"` and a `command`/),
      expect.stringMatching(/^seed: .*service_completed_successfully/),
    ])
  })

  test('a service that runs once becomes a Job, and one that may is told what it lacks', async () => {
    const { specs, warnings } = await convert(
      {
        web: { build: 'web', ports: ['8080:8080'] },
        api: { build: 'web', restart: 'no' },
        setup: { build: 'web', command: 'python setup.py' },
        seed: { build: 'seed', restart: 'no', depends_on: ['web'] },
        cache: { build: 'cache', restart: 'no' },
      },
      {
        'web/Dockerfile': 'FROM python\nEXPOSE 8080\nCMD python web.py',
        'seed/Dockerfile': 'FROM python\nCMD python seed.py',
        'cache/Dockerfile': 'FROM redis',
      },
    )
    expect(Object.keys(specs).filter(name => name.startsWith('Job'))).toEqual(['Job seed'])
    expect(warnings).toEqual([
      expect.stringMatching(/^cache: .*give it a `command`;/),
      expect.stringMatching(/^setup: .*give it `restart: "no"`;/),
    ])
  })

  test('only the stages that are built tell a job from a server, and a health check does not', async () => {
    const { specs } = await convert(
      { seed: { build: { context: 'app', target: 'seed' }, restart: 'no' }, cache: { build: 'cache', restart: 'no' } },
      {
        'app/Dockerfile': 'FROM python AS seed\nCMD python seed.py\nFROM python\nEXPOSE 80\nCMD python web.py',
        'cache/Dockerfile': 'FROM redis\nHEALTHCHECK --interval=5s \\\n  CMD redis-cli ping',
      },
    )
    expect(Object.keys(specs).filter(name => name.startsWith('Job'))).toEqual(['Job seed'])
  })

  test("what a service may write to is a claim, except a build's own source and the files of a web server", async () => {
    const folders = ['./config:/config', './html:/var/www/html', './new:/srv/new', './files:/files:ro', '.:/project']
    const { objects, files, podOf, containerOf } = await convert(
      {
        hub: { image: 'example/hub', volumes: [...folders, './db.json:/db.json', '/srv/state', '/opt/world:/world'] },
        api: { build: '.', restart: 'always', volumes: ['./files:/app/files', './src:/app/src', '/app/src/dist'] },
        web: { image: 'nginx', volumes: ['./site:/usr/share/nginx/html'] },
      },
      {
        ...{ 'config/a.yaml': '', 'html/index.php': '', 'files/a.html': '', 'db.json': '', 'src/a.py': '' },
        ...{ 'site/css/a.css': '', Dockerfile: 'FROM python\nCOPY . /app' },
      },
    )
    const claims = objects.filter(({ kind }) => kind === 'PersistentVolumeClaim')
    expect(claims.map(({ metadata }) => metadata.annotations?.['andamio.dev/fill-from'])).toEqual([
      ...['files', 'config', 'html', 'new', '.', 'db.json'],
      ...[undefined, undefined],
    ])
    expect(containerOf('hub').volumeMounts).toHaveLength(8)
    expect(containerOf('hub').volumeMounts?.[5]).toMatchObject({ mountPath: '/db.json', subPath: 'db.json' })
    expect(podOf('hub').initContainers).toMatchObject([{ volumeMounts: [{ name: 'state' }] }])
    expect(podOf('api').volumes).toMatchObject([{ persistentVolumeClaim: { claimName: 'files' } }])
    expect([...files].filter(([name]) => name.endsWith('Dockerfile'))).toEqual([
      ['web.Dockerfile', 'FROM nginx\nCOPY ["site","/usr/share/nginx/html"]\n'],
    ])
  })

  test('the waits need only an image that the mirror makes', async () => {
    const { images, files, root } = await convert({
      web: { image: 'nginx', depends_on: ['db'] },
      db: { image: 'redis' },
    })
    writeFiles(join(root, 'k8s'), Object.fromEntries(files))
    const { bases } = readBuild(toBuild('waits', images.get('depends-on') ?? { context: root }), 'linux/amd64')
    expect(bases.map(({ reference }) => findMirrorBaseImage(reference)?.kind)).toEqual(['debian'])
  })

  test('read-only code goes into an image that lacks it, and a volume gets the files of a built image', async () => {
    const { files, images, podOf, root } = await convert(
      {
        api: { image: 'node:24', volumes: ['./src:/app:ro'] },
        site: { build: 'php', volumes: ['./src:/var/www/html:ro', 'cache:/opt/cache'] },
      },
      { 'src/lib/index': 'a', 'php/Dockerfile': 'FROM php\n' },
      { volumes: { cache: null } },
    )
    expect(files.get('api.Dockerfile')).toBe('FROM node:24\nCOPY ["src","/app"]\n')
    const copy = 'FROM php\n# The lines above are a copy of ../php/Dockerfile\nCOPY ["src","/var/www/html"]\n'
    expect(files.get('site.Dockerfile')).toBe(copy)
    expect(findOutdatedCopy(join(root, 'k8s/site.Dockerfile'), copy)).toEqual([])
    writeFileSync(join(root, 'php/Dockerfile'), 'FROM php:8\n')
    expect(findOutdatedCopy(join(root, 'k8s/site.Dockerfile'), copy)).toEqual([expect.stringContaining('they differ')])
    expect(images.get('site')).toMatchObject({ context: root, dockerfile: join(root, 'k8s/site.Dockerfile') })
    const command = ['sh', '-ec', expect.stringContaining('cp -R /opt/cache/. /volumes/0')]
    expect(podOf('site').initContainers).toMatchObject([{ image: 'site', command, volumeMounts: [{ name: 'cache' }] }])
  })

  test("a database gets a claim at its image's VOLUME", async () => {
    const { containerOf, objects } = await convert(
      {
        a: { image: 'mongo', volumes: ['/data/db'] },
        b: { build: 'db' },
        c: { image: 'postgres:16', volumes: ['/var/lib/postgresql'] },
      },
      { 'db/Dockerfile': 'FROM mysql:8' },
    )
    expect(['a', 'b', 'c'].map(name => containerOf(name).volumeMounts?.map(({ mountPath }) => mountPath))).toEqual([
      ['/data/db'],
      ['/var/lib/mysql'],
      ['/var/lib/postgresql', '/var/lib/postgresql/data'],
    ])
    expect(objects.filter(({ kind }) => kind === 'PersistentVolumeClaim')).toHaveLength(4)
  })

  test('a SQLite file among mounted sources is copied to a claim once', async () => {
    const files = { 'app/Dockerfile': 'FROM python\nCOPY . /app', 'app/db.sqlite3': 'first' }
    const { podOf, containerOf, root } = await convert({ web: { build: 'app', volumes: ['./app:/app'] } }, files)
    expect(containerOf('web').volumeMounts).toMatchObject([
      { mountPath: '/app/db.sqlite3', subPath: 'database.sqlite' },
    ])
    const script = podOf('web').initContainers?.[0]?.command?.[2] ?? ''
    const fill = () =>
      execFileSync('/bin/sh', ['-ec', script.replaceAll('/volumes/0', '.').replace('/app', 'app')], { cwd: root })
    fill()
    writeFileSync(join(root, 'app/db.sqlite3'), 'second')
    fill()
    expect(readFileSync(join(root, 'database.sqlite'), 'utf8')).toBe('first')
  })

  test('a built service behind nginx gets a stable address', async () => {
    const { specs } = await convert({ api: { build: '.' } }, { 'web/nginx.conf': 'proxy_pass http://api:8000;' })
    expect(specs['Service api']).toEqual({ selector: { app: 'api' }, ports: [{ name: 'tcp-8000', port: 8000 }] })
  })

  test('files become ConfigMaps and Secrets, and the rest is named', async () => {
    const volumes = [
      './a.conf:/etc/a.conf',
      './site:/site:ro',
      './pg:/var/lib/postgresql/data',
      './docker.sock:/run/docker.sock',
    ]
    const { podOf, warnings, images } = await convert(
      {
        db: { image: 'postgres', volumes, secrets: ['login'], privileged: true, network_mode: 'host' },
        web: { build: { context: 'web', target: 'dev' }, volumes: ['./web:/app', '/app/node_modules'] },
      },
      {
        'a.conf': 'a',
        'site/a.css': 'a',
        'pg/PG_VERSION': '16',
        'login.txt': 'a',
        'web/Dockerfile': 'FROM node AS dev\nCOPY . .\nEXPOSE 80\nFROM nginx',
      },
      { secrets: { login: { file: 'login.txt' } } },
    )
    expect(podOf('db').volumes).toMatchObject([
      { configMap: { name: 'a-conf' } },
      { configMap: { name: 'site' } },
      { persistentVolumeClaim: { claimName: 'pg' } },
      { secret: { secretName: 'login-txt' } },
    ])
    expect([podOf('web').volumes, images.get('web')?.target]).toEqual([undefined, 'dev'])
    const topics = ['network_mode, privileged', 'starts with a copy', 'no Docker socket', '/app is not mounted']
    expect(warnings).toEqual(topics.map(topic => expect.stringContaining(topic)))
  })

  test('a target gets the mounted sources that only a later stage copies', async () => {
    const { files } = await convert(
      { web: { build: { context: '.', target: 'dev' }, volumes: ['./src:/app'] } },
      { 'src/a.js': '', Dockerfile: 'FROM node AS dev\nFROM nginx\nCOPY src /html' },
    )
    expect(files.get('web.Dockerfile')).toMatch(/\nFROM dev\nCOPY \["src","\/app"\]\n$/)
  })
})
