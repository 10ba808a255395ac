/** Where the common database images keep their data, and whether a workload preserves it. An image's name proves nothing, so all is advice. */

import type { AnyObject } from '../../../kube/api/objects.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { type Field, fieldsAt, podFields, podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import type { Finding } from './finding.ts'
import { replicasOf } from './scheduling.ts'
import { listVariables } from './services.ts'

const postgresBefore18 = '/var/lib/postgresql/data'

/** The `VOLUME` of each image. The first match counts. */
const dataFolders = [
  [/^(postgres:|postgis\/postgis:|(pgvector\/pgvector|timescale\/timescaledb):.*pg)(9|1[0-7])\b/, postgresBefore18],
  [/^postgres:/, '/var/lib/postgresql'],
  [/^(mysql|mariadb):/, '/var/lib/mysql'],
  [/^mongo:/, '/data/db'],
  [/^(redis|neo4j):/, '/data'],
  [/^couchdb:/, '/opt/couchdb/data'],
  [/^cassandra:/, '/var/lib/cassandra'],
  [/^influxdb:1\b/, '/var/lib/influxdb'],
  [/^influxdb:2\b/, '/var/lib/influxdb2'],
] as const

/** Undefined for any other image. */
export function dataFolderOf(image: string): string | undefined {
  const name = normalizeImageName(image)?.replace('docker.io/library/', '') ?? ''
  return dataFolders.find(([pattern]) => pattern.test(name))?.[1]
}

export const findDatabaseProblems = (catalog: Catalog, objects: readonly Declared[]): readonly Finding[] =>
  objects
    .filter(({ ref }) => ref.kind === 'Deployment' || ref.kind === 'StatefulSet')
    .flatMap(declared =>
      fieldsAt(podFields(declared.object), 'containers').flatMap(container => [
        ...checkDatabase(catalog, declared, container),
      ]),
    )

/** The kubelet signals only PID 1, and kills the rest after the grace period. */
function runsAsShellChild({ value }: Field): boolean {
  const [program = '', , script = ''] = [...stringsAt(value, 'command'), ...stringsAt(value, 'args')]
  return /(^|\/)sh$/.test(program) && /(^|[\n;&])\s*(redis-server|postgres|mysqld|mariadbd|mongod)(\s|$)/.test(script)
}

/** Variables with which the images' start scripts need no password. */
const passwordSubstitute =
  /^(POSTGRES_HOST_AUTH_METHOD|(MYSQL|MARIADB)_(ALLOW_EMPTY|RANDOM)_\w+|\w+_PASSWORD_(FILE|HASH))$/

/** Settings for which the image's start script exits, unless the data folder has a database already. */
function findInvalidCredentials(
  image: string,
  { id, object: workload }: Declared,
  container: Field,
  variables: ReadonlyMap<string, Field>,
): Pick<Finding, 'path' | 'message' | 'next'> | undefined {
  const user = variables.get('MYSQL_USER')
  if (/(^|\/)mysql(:|$)/.test(image) && user?.value === 'root')
    return {
      path: user.path,
      message: `${id} runs ${image}, which does not create a database with MYSQL_USER=root`,
      next: 'Remove MYSQL_USER and MYSQL_PASSWORD, or use another user. MYSQL_ROOT_PASSWORD sets the root password.',
    }
  const indirect = valuesAt(container.value, 'env').flatMap(each =>
    fieldAt(each, ['valueFrom']) ? stringsAt(each, 'name') : [],
  )
  const passwords = [...variables].filter(([name]) => /^(POSTGRES|(MYSQL|MARIADB)_ROOT)_PASSWORD$/.test(name))
  const [[name = '', field] = []] = passwords
  const isEmpty = passwords.every(([name, { value }]) => value === '' && !indirect.includes(name))
  const mayHaveSubstitute =
    [...variables.keys()].some(name => passwordSubstitute.test(name)) ||
    valuesAt(container.value, 'envFrom.secretRef').length > 0
  if (!isEmpty || mayHaveSubstitute || !/postg|timescale|pgvector|mysql|mariadb/.test(image)) return undefined
  const next = 'Set a password, here and in the clients.'
  const refusal = `${id} runs ${image}, which does not create a database`
  if (field) return { path: field.path, message: `${refusal} with an empty ${name}`, next }
  if (mayNeedNoPassword(workload, container, variables)) return undefined
  const missing = /mysql|mariadb/.test(image) ? 'MYSQL_ROOT_PASSWORD' : 'POSTGRES_PASSWORD'
  return { path: [...container.path, 'image'], message: `${refusal} without ${missing}`, next }
}

/** The container may be a client, get its data from an init container, or have variables that the files do not show. */
function mayNeedNoPassword(workload: AnyObject, container: Field, variables: ReadonlyMap<string, Field>): boolean {
  const [program = '-'] = stringsAt(container.value, 'args')
  const readSources = new Set([...variables.values()].map(({ path }) => path.join()))
  return (
    !/^(-|(postgres|mysqld|mariadbd)$)/.test(program) ||
    valuesAt(podSpecOf(workload), 'initContainers.volumeMounts').length > 0 ||
    valuesAt(container.value, 'envFrom.prefix').length > 0 ||
    fieldsAt([container], 'envFrom.configMapRef.name').some(({ path }) => !readSources.has(path.join()))
  )
}

function* checkDatabase(catalog: Catalog, declared: Declared, container: Field): Iterable<Finding> {
  const { object } = declared
  const image = String(fieldAt(container.value, ['image']))
  const folder = dataFolderOf(image)
  if (!folder) return
  const mounts = valuesAt(container.value, 'volumeMounts')
  const folders = stringsAt(container.value, 'volumeMounts.mountPath').map(path => path.replace(/\/$/, ''))
  const volumes = mounts.map(mount =>
    valuesAt(podSpecOf(object), 'volumes').find(volume => fieldAt(volume, ['name']) === fieldAt(mount, ['name'])),
  )
  const path = [...container.path, 'image']
  const variables = listVariables(object, container, catalog)
  // With a command of its own, the container may be a client.
  const isDefault = !fieldAt(container.value, ['command']) && !variables.has('PGDATA')

  if (isDefault && `${folder}/data` === postgresBefore18 && folders.includes(postgresBefore18))
    yield {
      declared,
      path,
      message: `${declared.id} runs ${image}, which since version 18 does not start with a volume at ${postgresBefore18}`,
      next: `Pin the version that wrote the data, such as \`image: postgres:17\`, or mount a new volume at ${folder}.`,
      severity: 'warning',
    }
  const invalidCredentials = fieldAt(container.value, ['command'])
    ? undefined
    : findInvalidCredentials(image, declared, container, variables)
  if (invalidCredentials)
    yield {
      declared,
      ...invalidCredentials,
      severity: 'warning',
      isResolved: async reader => Boolean(fieldAt(await reader.find(declared.ref), ['status', 'readyReplicas'])),
    }
  const mountsOnlySettings = volumes.every(volume => fieldAt(volume, ['configMap']) ?? fieldAt(volume, ['secret']))
  // containerd mounts a temporary folder at a `VOLUME`, also inside another volume.
  const isHidden =
    !folders.includes(folder) &&
    folders.some(parent => folder.startsWith(`${parent}/`)) &&
    !fieldAt(container.value, ['args'])
  // Redis is often only a cache.
  if (isDefault && (mountsOnlySettings || isHidden) && !image.includes('redis'))
    yield {
      declared,
      path,
      message: `${declared.id} runs ${image} without a volume at ${folder}: its data is lost whenever the container restarts`,
      next: 'Mount a PersistentVolumeClaim exactly there, or an `emptyDir` for scratch data. Dump existing data first.',
      severity: 'warning',
    }

  if (!mountsOnlySettings && runsAsShellChild(container))
    yield {
      declared,
      path: [...container.path, 'command'],
      message: `${declared.id} starts its database from a shell, which may not pass on SIGTERM: a restart can lose recent writes`,
      next: "Write `exec` before the server's command.",
      severity: 'warning',
    }

  const settings = JSON.stringify([stringsAt(container.value, 'command', 'args'), variables.get('PGDATA')?.value])
  const holdsData = (mounted = ''): boolean => `${mounted}/`.startsWith(`${folder}/`) || settings.includes(mounted)
  const hasClaim = volumes.some((volume, i) => fieldAt(volume, ['persistentVolumeClaim']) && holdsData(folders[i]))
  if (object.kind !== 'Deployment' || !hasClaim) return
  if (replicasOf(object) > 1)
    yield {
      declared,
      path: ['spec', 'replicas'],
      message: `${declared.id} runs ${replicasOf(object)} database servers on the files of one claim, which can corrupt them`,
      next: 'Write `replicas: 1` and `strategy: { type: Recreate }`.',
      severity: 'warning',
    }
}
