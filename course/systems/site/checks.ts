import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { CronJob, Job, Service } from '../../../kube/api/objects.ts'
import { until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { skipWithoutSpareWorker, writeDuringPowerFailure } from '../../../kube/checks/hosts.ts'
import { sendRequest } from '../../../kube/checks/http.ts'
import { expectNoLostWrites, writeDuringFault } from '../../../kube/checks/load.ts'
import { kindOf, Namespace, withCommand } from '../../../kube/checks/namespace.ts'
import { scene, showKubectl, withCommands } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { loadBalancerHostOf } from '../../../roles/load-balancer/role.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

type Lab = CheckedLab<{ readonly replicas: number }>

export const namespace = 'site'
const site = new Namespace(namespace)

export const checks = ({ vars: { replicas } }: Lab): readonly Check[] => [
  {
    id: 'S3-08',
    title: 'The DNS name of the database resolves to its Service, which maps port 3307 to 3306',
    look: checkServiceDns,
  },
  { id: 'S3-15', title: 'The Ingress routes its hostname to WordPress, and no other hostname', look: checkHostRouting },
  { id: 'S3-22', title: 'A backup that fails at first is tried again, and restored', look: checkBackupRestore },
  { id: 'S3-23', title: 'A CronJob starts its Job on time', look: checkSchedule },
  {
    id: 'site-uploads',
    title: 'A file uploaded to one pod is served by all pods',
    look: run => checkSharedUpload(run, replicas),
  },
]

export const disruptiveChecks = ({ run }: Lab): readonly Check[] => [
  databaseKilled,
  skipWithoutSpareWorker(run, powerFailure),
  skipUnless(
    loadBalancerHostOf(run.view(sharedTarget)) !== undefined,
    'needs the role load-balancer',
    balancerRestarted,
  ),
]

export const demo = (lab: Lab): readonly Check[] => {
  const { run } = lab
  const pods = () => showKubectl(run, `-n ${namespace} get pods -o wide --no-headers`)
  return [
    scene('site-parts', 'A site of several web servers and a database', async () => {
      await pods()
      await showKubectl(run, `-n ${namespace} get services,ingresses`)
    }),
    ...checks(lab),
    withCommands(databaseKilled, pods),
  ]
}

/** S3-08. S3-21 checks that the address survives a replacement of the pod. */
async function checkServiceDns(run: Run): Promise<string> {
  const address = await databaseAddress(run)
  const php = `echo gethostbyname('mariadb-service'), ' ', DB_HOST, ' ', $wpdb->get_var('SELECT @@port');`
  const summary = await inWordPress(run, php)
  expect(summary === `${address} mariadb-service:3307 3306`, `the Service has ${address}; WordPress sees ${summary}`)
  return `mariadb-service is ${address}; behind its port 3307, MariaDB listens on 3306`
}

async function checkHostRouting(run: Run): Promise<string> {
  const [own, other] = [await fetchPage(run, 'app1'), await fetchPage(run, 'verify')]
  const summary = `${own.url} ${own.status}, ${other.url} ${other.status}`
  expect(own.status === 200 && own.madeByWordPress && other.status === 404, summary)
  return `${summary}; WordPress answers in ${own.pod}`
}

/** S3-22: writes a new entry first, so that an old backup cannot pass. */
async function checkBackupRestore(run: Run): Promise<string> {
  const title = `verify ${new Date().toISOString()}`
  const number = await inWordPress(run, `echo wp_insert_post(['post_title' => '${title}']);`)
  try {
    const failsOnce = 'cd /backups; if mkdir tried; then echo The first try fails; exit 1; fi; rmdir tried; backup.sh'
    const backup = await site.runJob(run, 'job-backup-mariadb', 'cronjob-backup-mariadb', ['bash', '-c', failsOnce])
    expect(backup.restarts === 1, `the backup took ${backup.restarts + 1} tries`)
    const restore = await site.runJob(run, 'verify-restore', 'cronjob-restore-mariadb')
    const restored = await inWordPress(
      run,
      `echo $wpdb->get_var('SELECT post_title FROM restored.wp_posts WHERE ID = ${number}');
       $wpdb->query('DROP DATABASE restored');`,
    )
    expect(restored === title, `entry ${number} is ${JSON.stringify(restored)} in the restored database`)
    return `second try: ${backup.log}; ${restore.log}`
  } finally {
    await inWordPress(run, `wp_delete_post(${number}, true);`)
  }
}

/** S3-23: a copy of the CronJob is due every minute. It writes no backup. */
async function checkSchedule(run: Run): Promise<string> {
  const { schedule, ...spec } = (await site.get<CronJob>(run, 'CronJob', 'cronjob-backup-mariadb')).spec
  expect(schedule === '0 2 * * *', `the schedule is ${schedule}`)
  const writer = await writerOf(run)
  const copy = site.ref('CronJob', 'verify-schedule')
  await writer.delete(copy)
  const jobTemplate = { spec: withCommand(spec.jobTemplate.spec, ['date']) }
  const everyMinuteSpec = { ...spec, schedule: '* * * * *', jobTemplate }
  await writer.create({ ...kindOf('CronJob'), metadata: { name: copy.name, namespace }, spec: everyMinuteSpec })
  let summary = ''
  try {
    await until(run, 'the CronJob to start a Job', 180, async () => {
      const jobs = await writer.list<Job>(kindOf('Job'), { namespace })
      const job = jobs.find(({ metadata, status }) => metadata.name.startsWith(copy.name) && status?.startTime)
      summary = `a copy scheduled every minute started its Job at ${job?.status?.startTime?.slice(11, 19)}`
      return job ? true : 'there is none yet'
    })
  } finally {
    await writer.delete(copy)
  }
  return `the backups have the schedule ${schedule}; ${summary}`
}

async function checkSharedUpload(run: Run, replicas: number): Promise<string> {
  const php = `$file = wp_upload_bits('verify.txt', null, 'shared'); echo gethostname(), wp_parse_url($file['url'], PHP_URL_PATH);`
  const [, writer, path] = /^([^/]+)\/(.*)$/.exec(await inWordPress(run, php)) ?? []
  expect(path !== undefined, 'the file was not stored')
  const pods = new Set<string>()
  try {
    await until(run, 'the file from all pods', 120, async () => {
      const { url, status, pod } = await fetchPage(run, 'app1', path)
      expect(status === 200, `${url} ${status} from ${pod}`)
      pods.add(pod)
      return pods.size >= replicas ? true : `${pods.size} of ${replicas} pods have sent it`
    })
    return `stored by ${writer}, sent by ${[...pods].join(', ')}`
  } finally {
    await inWordPress(run, `unlink('/var/lib/wordpress/${path}');`)
  }
}

const databaseKilled: Check = {
  id: 'S3-21',
  title: 'The database pod is killed while entries are written: a new one takes over, and none is lost',
  async look(run) {
    const address = await databaseAddress(run)
    const summary = await whileWriting(run, () => site.replacePod(run, 'mariadb-0'))
    expect((await databaseAddress(run)) === address, `the Service had the address ${address}, and has another one now`)
    return `${summary}; mariadb-service is ${address} as before`
  },
}

const powerFailure: Check = {
  id: 'site-worker',
  title: 'The worker of the database loses power while entries are written, and none is lost',
  look: async run => writeDuringPowerFailure(run, await site.nodeOf(run, 'mariadb-0'), whileWriting),
}

const balancerRestarted: Check = {
  id: 'site-balancer',
  title: 'The load balancer restarts while entries are written, and none is lost',
  look: run =>
    whileWriting(run, async () => {
      const { connection } = await run.hosts.session(loadBalancerHostOf(run.view(sharedTarget)) ?? '')
      const stdin = 'systemctl restart haproxy'
      const { code, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds: 60 })
      expect(code === 0, `${stdin}: ${stderr}`)
    }),
}

/** Writes entries during a fault: through the load balancer if there is one, otherwise through a worker. */
async function whileWriting(run: Run, fault: () => Promise<unknown>, worker?: string): Promise<string> {
  const title = `verify ${new Date().toISOString()}`
  const { url, ...endpoint } = await ingressEndpoint(run, 'app1', loadBalancerHostOf(run.view(sharedTarget)) ?? worker)
  // A WordPress application password, for the REST API.
  const created = await inWordPress(
    run,
    `[$password, $item] = WP_Application_Passwords::create_new_application_password(1, ['name' => '${title}']);
     echo $password, ' ', $item['uuid'];`,
  )
  const [password, id] = created.split(' ')
  const request = {
    ...endpoint,
    url: `${url}wp-json/wp/v2/posts?_fields=id`,
    headers: {
      authorization: `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`,
      'content-type': 'application/json',
    },
    body: JSON.stringify({ title, status: 'private' }),
    // A request takes a second of CPU time on a small, busy host.
    rate: 1,
    limitMs: 30_000,
    idOf: (response: string) => String(JSON.parse(response).id),
  }
  const load = await writeDuringFault(run, request, fault).finally(() =>
    inWordPress(run, `WP_Application_Passwords::delete_application_password(1, '${id}');`),
  )
  const kept = await inWordPress(
    run,
    `$all = get_posts(['title' => '${title}', 'post_status' => 'private', 'numberposts' => -1, 'fields' => 'ids']);
     foreach ($all as $id) wp_delete_post($id, true);
     echo implode(' ', $all);`,
  )
  return expectNoLostWrites(load, kept.split(' '))
}

/** Output of PHP code in a pod of the site, with WordPress loaded and connected to its database. */
export const inWordPress = (run: Run, code: string): Promise<string> => {
  const php = `$_SERVER['HTTP_HOST'] = 'localhost'; require '/usr/share/wordpress/wp-load.php'; ${code}`
  return site.exec(run, 'deploy/wordpress', 'php', '-r', php)
}

/** Requests a page of an application, without following redirects. */
async function fetchPage(run: Run, name: string, path = '') {
  const { url, ...endpoint } = await ingressEndpoint(run, name)
  const response = await sendRequest('GET', url + path, { ...endpoint, limitMs: 30_000, run })
  response.destroy()
  const { link, 'x-served-by': pod } = response.headers
  const madeByWordPress = String(link).includes('wp-json')
  return { url: url + path, status: response.statusCode, pod: String(pod), madeByWordPress }
}

const databaseAddress = async (run: Run): Promise<string> =>
  (await site.get<Service>(run, 'Service', 'mariadb-service')).spec.clusterIP ?? ''
