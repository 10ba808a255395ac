/** PostgreSQL on a claim, with a client that records which rows were acknowledged. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { stringify } from 'yaml'
import { sh } from '../../../engine/shell/sh.ts'
import { runTool } from '../../../kube/images/tool.ts'

/** From Debian 12's package, as in the image. */
const postgres = '/usr/lib/postgresql/15/bin/postgres'

export interface Place {
  readonly name: string
  /** The host that has the files, and their folder there. */
  readonly host: string
  readonly folder: string
  readonly nodePort: number
}

export const onNode: Place = { name: 'on-node', host: 'worker1', folder: '/srv/volumes/on-node', nodePort: 30432 }
export const onNfs: Place = { name: 'on-nfs', host: 'nfs', folder: '/mnt/nfs-share/on-nfs', nodePort: 30433 }

/** Writes the project of an app with both databases, or without an address only that on a node. */
export async function writeDatabases(folder: string, nfsAddress?: string): Promise<void> {
  await cp(new URL('./database', import.meta.url), join(folder, 'database'), { recursive: true })
  const objects = [
    ...objectsOf(onNode, { hostPath: { path: onNode.folder } }, onNode.host),
    ...(nfsAddress ? objectsOf(onNfs, { nfs: { server: nfsAddress, path: onNfs.folder } }, 'worker2') : []),
  ]
  await writeFile(join(folder, 'databases.yaml'), objects.map(object => stringify(object)).join('---\n'))
}

function objectsOf({ name, nodePort }: Place, source: object, node: string): readonly object[] {
  const [metadata, labels, storage] = [{ name }, { app: name }, { storage: '1Gi' }]
  const volume = { accessModes: ['ReadWriteOnce'], storageClassName: '' }
  const probe = { tcpSocket: { port: 5432 } }
  const container = {
    name,
    image: 'database',
    volumeMounts: [{ name, mountPath: '/data' }],
    readinessProbe: probe,
    startupProbe: { ...probe, failureThreshold: 60 },
    livenessProbe: probe,
  }
  const pod = {
    nodeSelector: { 'kubernetes.io/hostname': node },
    containers: [container],
    volumes: [{ name, persistentVolumeClaim: { claimName: name } }],
  }
  const core = (kind: string, spec: object) => ({ apiVersion: 'v1', kind, metadata, spec })
  return [
    core('PersistentVolume', { ...volume, ...source, capacity: storage, persistentVolumeReclaimPolicy: 'Retain' }),
    core('PersistentVolumeClaim', { ...volume, volumeName: name, resources: { requests: storage } }),
    core('Service', { type: 'NodePort', selector: labels, ports: [{ port: 5432, nodePort }] }),
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: {
        strategy: { type: 'Recreate' },
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: pod },
      },
    },
  ]
}

const psqlOptions = ['--no-psqlrc', '--quiet', '--tuples-only', '--no-align', '--set', 'ON_ERROR_STOP=1']
const idsIn = (output: string): ReadonlySet<number> => new Set(output.match(/\d+/g)?.map(Number))
const selectIds = "select string_agg(id::text, ' ') from notes"

/** Inserts rows until it is stopped, and connects again after every failure. */
export class DatabaseUser {
  readonly acknowledged: number[] = []
  readonly #connection: string
  readonly #writing: Promise<void>
  #psql: ChildProcess | undefined
  #isStopped = false
  // Ids of an earlier run on a kept lab are lower.
  #nextId = Date.now()

  constructor(address: string, { nodePort }: Pick<Place, 'nodePort'>) {
    const limits = 'connect_timeout=10 tcp_user_timeout=30000 keepalives_idle=5 keepalives_interval=5'
    this.#connection = `host=${address} port=${nodePort} user=student dbname=postgres ${limits}`
    this.#writing = this.#write()
  }

  async readIds(): Promise<ReadonlySet<number>> {
    return idsIn(await runTool('psql', [...psqlOptions, '-c', selectIds, this.#connection], { timeoutSeconds: 60 }))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#psql?.kill()
    await this.#writing
  }

  async #write(): Promise<void> {
    while (!this.#isStopped) {
      const psql = spawn('psql', [...psqlOptions, this.#connection], { stdio: ['pipe', 'pipe', 'ignore'] })
      this.#psql = psql
      psql.stdin.on('error', () => undefined)
      const insert = () =>
        psql.stdin.write(`insert into notes select ${this.#nextId++}, repeat(md5(random()::text), 50) returning id;\n`)
      createInterface({ input: psql.stdout }).on('line', id => {
        this.acknowledged.push(Number(id))
        // Leaves the CPUs to the lab. Not pg_sleep, which hangs when the server's clock is set back.
        setTimeout(insert, 200)
      })
      psql.stdin.write('create table if not exists notes (id bigint primary key, note text);\n')
      insert()
      await once(psql, 'close')
      await sleep(1000)
    }
  }
}

/** Takes the database out of a backup with age and tar, and lets PostgreSQL recover it. Throws if it does not start. */
export async function readIdsInBackup(
  file: string,
  key: string,
  { host, folder }: Place,
): Promise<ReadonlySet<number>> {
  const scratch = await mkdtemp(join(tmpdir(), 'andamio-database-'))
  const data = `volumes/${host}${folder}/database`
  const script = sh`cd ${scratch}
age -d -i ${key} ${file} | tar -x ${data}
rm -f ${data}/postmaster.pid; chown -R nobody .
echo ${selectIds} | setpriv --reuid nobody ${postgres} --single -F -c exit_on_error=on -D ${data} postgres`
  try {
    return idsIn(await runTool('sh', ['-ec', script], { timeoutSeconds: 120 }))
  } finally {
    await rm(scratch, { recursive: true })
  }
}
