/**
 * Projects take turns on the lab that `init` writes for each: Compose, a hook, an operator, a Gateway, and a full node.
 * npm run e2e -- first-apps [FOLDER]      another project with a Gateway on port 80
 */
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { serve } from '../../engine/connection/testing/http.ts'
import { type Files, writeFiles } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { runTool } from '../../kube/images/tool.ts'
import { sha256Of } from '../../kube/manifest/read/download.ts'
import { deployment, gateway, job, route, service, textOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { type PlaybookResult, project } from '../support/run-playbook.ts'
import { buildSealedSecrets } from '../support/sealed-secrets.ts'
import { step } from '../support/step.ts'

suiteNeeds('docker-compose', 'go', 'helm', 'openssl')

const [gatewayProject] = process.argv.slice(2)
const lab = useNewLab({ name: 'first' })

function writeProject(name: string, files: Files): string {
  const folder = join(lab.folder, name)
  rmSync(folder, { recursive: true, force: true })
  writeFiles(folder, files)
  return folder
}

/** Gives the lab the hosts and apps that `init` writes for a new one. */
async function init(folder: string, moreApps = {}): Promise<void> {
  const draft = join(lab.folder, 'draft.yaml')
  const args = [join(project, 'playbooks/lib/cli.mjs'), 'init', folder, '--out', draft]
  say(await runTool(process.execPath, args, { cwd: lab.folder, env: lab.env, timeoutSeconds: 120 }))
  const inventory = parse(readFileSync(draft, 'utf8'))
  rmSync(draft)
  writeFileSync(lab.inventory, stringify({ ...inventory, lab: lab.name, apps: { ...inventory.apps, ...moreApps } }))
}

/** The page at the first address that a run has printed for an app. It has a scheme if the app declares HTTP. */
async function fetchPrinted({ events }: PlaybookResult, declaresHttp = true): Promise<string> {
  const printed = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : [])).join('\n')
  say(printed)
  const [, scheme, place = 'no address', address] =
    /^App .*\n(http:\/\/)?([^\s,]+)(?:, with `(\S+))?/m.exec(printed) ?? []
  expect(scheme).toBe(declaresHttp ? 'http://' : undefined)
  const url = `http://${place}`
  const { host, hostname } = new URL(url)
  const request = get(url, { hostname: address ?? hostname, headers: { host } })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  expect(response.statusCode).toBe(200)
  return text(response)
}

async function runAndEdit(
  name: string,
  files: Files,
  { page = 'site/index.html', declaresHttp = true } = {},
): Promise<void> {
  const folder = writeProject(name, { ...files, [page]: name })
  await init(folder)
  expect(await fetchPrinted(await lab.succeed('up', '--yes', '--strict'), declaresHttp)).toBe(name)
  writeFiles(folder, { [page]: 'edited' })
  expect(await fetchPrinted(await lab.succeed('up', '--app', name), declaresHttp)).toBe('edited')
}

const serveSite = (port: number) => `FROM python:3.13-slim AS development
COPY site /site
STOPSIGNAL SIGINT
CMD ["python", "-m", "http.server", "-d", "/site", "${port}"]
`

const web = (container = {}, pod = {}) =>
  deployment('web', { pod, container: { readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 2 }, ...container } })

test(
  'a Compose service keeps its target, although the last stage has another port',
  () =>
    runAndEdit(
      'board',
      {
        Dockerfile: `${serveSite(3000)}\nFROM nginx:1.27\nCOPY site /usr/share/nginx/html\n`,
        'compose.yaml': stringify({
          services: {
            page: { build: { context: '.', target: 'development' }, ports: ['3000:3000'], volumes: ['./site:/site'] },
          },
        }),
      },
      { declaresHttp: false },
    ),
  firstUp,
)

const store = `import socket, sys, time
if sys.argv[1] == 'serve':
    server, state = socket.create_server(('', 80)), b'empty'
    while True:
        with server.accept()[0] as client:
            if client.recv(4) == b'fill':
                state = b'done'
            client.send(state)
while True:
    try:
        with socket.create_connection((sys.argv[2], 80), 2) as server:
            server.send(sys.argv[1].encode())
            if server.recv(5) == b'done':
                break
    except OSError as error:
        print(error)
    time.sleep(1)
`

test('a pod may wait for the migration of a post-install hook', () => {
  const storing = (...args: readonly string[]) => ({ image: 'store:1', args })
  const hook = { annotations: { 'helm.sh/hook': 'post-install' } }
  const files = {
    'web/Dockerfile': serveSite(80),
    'store/Dockerfile':
      'FROM python:3.13-slim\nCOPY store.py /\nSTOPSIGNAL SIGINT\nENTRYPOINT ["python", "/store.py"]\n',
    'store/store.py': store,
    'chart/Chart.yaml': 'apiVersion: v2\nname: hooked\nversion: 0.1.0\n',
    'chart/templates/all.yaml': textOf([
      deployment('store', { container: storing('serve') }),
      service('store'),
      web({}, { initContainers: [{ name: 'wait', ...storing('wait', 'store') }] }),
      service('web', 30100),
      withMetadata(job('fill', { container: storing('fill', 'store') }), hook),
    ]),
  }
  return runAndEdit('hooked', files, { page: 'web/site/index.html' })
})

test('one `up` installs an operator from a URL, and an app that needs it', async () => {
  const operator = join(lab.folder, 'operator')
  const { manifests, seal } = await buildSealedSecrets(operator)
  const url = `${await serve((_, response) => response.end(manifests))}/controller.yaml#sha256=${sha256Of(manifests)}`
  const folder = writeProject('sealed', {
    Dockerfile: serveSite(80),
    'site/index.html': 'hidden by the Secret',
    'k8s/all.yaml': textOf([
      seal('page', 'index.html', 'unsealed'),
      web(
        { volumeMounts: [{ name: 'page', mountPath: '/site' }] },
        { volumes: [{ name: 'page', secret: { secretName: 'page' } }] },
      ),
      service('web', 30100),
    ]),
  })
  await init(folder, {
    sealing: {
      manifests: [url, join(operator, 'key.yaml')],
      images: { 'bitnami/sealed-secrets-controller': operator },
    },
  })
  expect(await fetchPrinted(await lab.succeed('up', '--yes', '--strict'))).toBe('unsealed')
  await lab.succeed('up', '--check')
})

step('a Gateway on port 80 answers at the printed address, after an exact plan', async () => {
  const files = {
    Dockerfile: serveSite(80),
    'site/index.html': '<html>routed</html>',
    'k8s/all.yaml': textOf([web(), service('web'), gateway('main'), route('shop')]),
  }
  await init(gatewayProject ? resolve(gatewayProject) : writeProject('routed', files))
  expect(await fetchPrinted(await lab.converge('a Gateway', { exact: true }))).toContain('<html')
  await lab.succeed('status')
  expect(await lab.verify('--id', 'S5-G3')).toEqual(['S5-G3'])
})

step('with CRDs that were installed by hand, the Gateway stays as it is written', async () => {
  const kubectl = (words: string) =>
    lab.kubectl(words, Object.keys(parse(readFileSync(lab.inventory, 'utf8')).hosts)[0])
  await kubectl('label crd --all andamio.dev/owned-by-')
  await lab.succeed('up', '--yes')
  expect(await kubectl('get gateways,daemonsets --all-namespaces')).not.toContain('traefik')
  await lab.succeed('status')
})

test('a node that its pods nearly fill has room for a rolling update', () =>
  runAndEdit('tight', {
    Dockerfile: serveSite(80),
    'k8s/all.yaml': textOf([
      web({ resources: { limits: { cpu: '500m', memory: '128Mi' } } }),
      deployment('side', { container: { resources: { requests: { cpu: '250m', memory: '64Mi' } } } }),
      service('web', 30100),
    ]),
  }))
