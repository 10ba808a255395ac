/** An app's own test decides the end of `up`: a working app passes, and mistakes that no rule can see fail. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFiles } from '../../engine/testing/files.ts'
import { deployment, objectOf, secret, textOf } from '../../kube/manifest/testing/objects.ts'
import { useLab } from '../support/lab-fixture.ts'
import { noticesOf } from '../support/run-playbook.ts'

const lab = useLab()

/** Perl is in Debian's smallest image. `/api` needs the Service api and a password, and any page the file `PAGE`. */
const program = String.raw`use IO::Socket::IP;
$| = 1;
@SIG{qw(TERM PIPE)} = (sub { exit 143 }, 'IGNORE');
$server = IO::Socket::IP->new(LocalHost => '0.0.0.0', LocalPort => 5000, Listen => 9, ReuseAddr => 1) or die "$@\n";
while ($client = $server->accept) {
  ($method, $path) = split ' ', <$client> // die "empty connection\n";
  while (<$client>) { last if /^\r?$/ }
  $posts++ if $method eq 'POST';
  $error = $ENV{PAGE} && !-e $ENV{PAGE} && "no file $ENV{PAGE}";
  if ($path eq '/api') {
    $api = IO::Socket::IP->new(PeerHost => 'api', PeerPort => 5000, Timeout => 3);
    if ($api) { print $api "GET / HTTP/1.0\r\n\r\n"; @answer = <$api> } else { $error = "api:5000: $@" }
    $error ||= "no login with $ENV{PASSWORD}" if $ENV{PASSWORD} ne 'tiger-lily';
  }
  print "ERROR $error\n" if $error;
  print $client 'HTTP/1.0 ', $error ? "500 Internal Server Error\r\n\r\n" : "200 OK\r\n\r\nposts: " . ($posts + 0);
} continue { close $client }
`

interface Mistake {
  readonly targetPort?: number
  readonly page?: string
  readonly password?: string
}

/** No port is declared as HTTP, so only the test sends requests. */
function appOf(name: string, nodePort: number, test: readonly object[], mistake: Mistake = {}) {
  const { targetPort = 5000, page = '', password = 'tiger-lily' } = mistake
  const env = [
    { name: 'PAGE', value: page },
    { name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'db', key: 'password' } } },
  ]
  const server = (app: string) =>
    deployment(app, { pod: { terminationGracePeriodSeconds: 1 }, container: { image: 'tested:1', env } })
  const service = (app: string, type: string, port: object) =>
    objectOf('v1', 'Service', app, { spec: { type, selector: { app }, ports: [{ port: 5000, ...port }] } })
  const objects = [
    secret('db', { password }),
    server('web'),
    service('web', 'NodePort', { nodePort }),
    ...(page ? [] : [server('api'), service('api', 'ClusterIP', { targetPort })]),
  ]
  const folder = join(lab.folder, 'tested')
  writeFiles(folder, {
    'image/Dockerfile': 'FROM debian:13-slim\nCOPY program /\nCMD ["perl", "/program"]\n',
    'image/program': program,
    [`${name}.yaml`]: textOf(objects),
  })
  return { manifests: join(folder, `${name}.yaml`), namespace: name, images: { tested: join(folder, 'image') }, test }
}

const api = { http: 'service/web', path: '/api' }

test("an app's test passes, and finds mistakes with their causes", async () => {
  lab.discard()
  const checks = [
    api,
    { http: 'service/web', method: 'POST', expect: { body: 'posts: 1' } },
    { http: 'service/api' },
    {
      run: 'curl -fsS http://127.0.0.1:31020/ http://$API_SERVICE_HOST:$API_SERVICE_PORT/',
      expect: { output: 'posts: 1posts: 0' },
    },
    { run: 'echo $PASSWORD | wc -c; exit 3', in: 'deployment/web', expect: { status: 3, output: 11 } },
  ]
  const hanging = { run: 'sleep 777 & sleep 777', in: 'deployment/web', timeout: 2 }
  const apps = {
    good: appOf('good', 31020, checks),
    port: appOf('port', 31021, [api], { targetPort: 8000 }),
    home: appOf('home', 31022, [{ http: 'service/web' }], { page: '/index.html' }),
    login: appOf('login', 31023, [api], { password: 'tiger-lily\n' }),
    hang: appOf('hang', 31024, [hanging], { page: '/program' }),
  }
  await lab.extend({ apps, vars: { manifests: { readySeconds: 150 } } })
  const up = await lab.run('up', '--yes')
  const failures = up.events.flatMap(event =>
    'failure' in event && event.failure ? Object.values(event.failure).join(' ') : [],
  )
  expect([up.exit, failures]).toEqual([
    70,
    [
      expect.stringMatching(/app port .*Service port\/api leads to no listener.*targetPort 8000.*listens on 5000/),
      expect.stringMatching(/app home .*got status 500.*ERROR no file \/index.html/),
      expect.stringMatching(/app login .*got status 500.*ERROR no login with \*\*\*/),
      expect.stringMatching(/app hang .*timed out after 2/),
    ],
  ])
  expect(noticesOf(up)).toContain('5 checks passed')
  // The killed processes stay as zombies, because this program, as PID 1, reaps none.
  const processes = await lab.kubectl("-n hang exec deployment/web -- sh -c 'cat /proc/[0-9]*/stat'")
  expect(new Set(processes.match(/\(sleep\) \w/g))).toEqual(new Set(['(sleep) Z']))

  const status = await lab.run('status')
  const verdicts = status.events.flatMap(event => (event.type === 'notice' && event.data?.verdict) || [])
  const leftOut = [expect.stringContaining('POST'), expect.stringContaining('curl'), expect.stringContaining('echo')]
  const passed = ['GET /api on service/web', 'GET / on service/api']
  expect(verdicts).toMatchObject([
    { app: 'good', state: 'works', problems: [], test: { passed, leftOut } },
    ...['fails', 'fails', 'fails', 'works'].map(state => ({ state })),
  ])
  // The Service is the cause of the failed check, which follows it.
  const failedCheck = expect.objectContaining({
    object: 'GET /api on service/web',
    cause: expect.stringContaining('got status 500'),
    output: expect.arrayContaining([expect.stringContaining('ERROR api:5000')]),
  })
  expect(verdicts[1]).toMatchObject({ app: 'port', problems: expect.arrayContaining([failedCheck]) })
})
