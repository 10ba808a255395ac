// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Compose
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Container, PodSpec } from 'kubernetes-types/core/v1.js'
import { describe, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { needs } from '../../../engine/testing/needs.ts'
import { parseManifests } from '../../../kube/manifest/read/parse.ts'
import { fieldAt } from '../../../kube/manifest/read/reading.ts'
import { type Files, writeProject } from '../testing/project.ts'
import { findComposeFiles, readCompose } from './config.ts'
import { convertCompose } from './convert.ts'
import { findOutdatedCopy } from './image.ts'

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
    expect(podOf('web').initContainers?.[0]?.command?.[2]).toContain('db.$NAMESPACE')
    expect([forwards, images.size]).toEqual([['5432:default/db-local:5432', '8080:default/web:3000'], 1])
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
  })

  test.each([
    [{ image: 'web:${TAG}' }, /needs TAG for services.web.image/],
    [{ image: 'web', ports: ['${WEB_PORT}:${WEB_PORT}'] }, /needs WEB_PORT/],
    [{ image: 'web', prots: [] }, /cannot read/],
  ])('%j is refused', async (web, message) => {
    await expect(convert({ web })).rejects.toThrow(message)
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
    expect(warnings).toEqual([expect.stringContaining('forbids the host name my_db')])
  })

  test('mounted code goes into an image that lacks it, and a volume gets the files of a built image', async () => {
    const { files, images, podOf, root } = await convert(
      {
        api: { image: 'node:24', volumes: ['./src:/app'] },
        site: { build: 'php', volumes: ['./src:/var/www/html', 'cache:/opt/cache'] },
      },
      { 'src/index': 'a', 'php/Dockerfile': 'FROM php\n' },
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
        'web/Dockerfile': 'FROM node\nCOPY . .',
      },
      { secrets: { login: { file: 'login.txt' } } },
    )
    expect(podOf('db').volumes).toMatchObject([
      { configMap: { name: 'a-conf' } },
      { configMap: { name: 'site' } },
      { persistentVolumeClaim: { claimName: 'pg' } },
      { secret: { secretName: 'login-txt' } },
    ])
    expect([podOf('web').volumes, images.get('web')?.target]).toEqual([undefined, undefined])
    const topics = ['network_mode, privileged', 'starts empty', 'no Docker socket', '/app is not mounted', 'last stage']
    expect(warnings).toEqual(topics.map(topic => expect.stringContaining(topic)))
  })
})
