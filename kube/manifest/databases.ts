/** Which workloads run a database server on stored files. Two servers on the same files can corrupt them. */
import { type AnyObject, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { Catalog } from './catalog.ts'
import { type Mount, mountsOf, mountsSameFiles } from './mounts.ts'
import { isManagedByLab } from './ownership.ts'
import { podSpecOf, stringsAt, valuesAt } from './references.ts'

const servers = [
  'postgres(ql)?|postgis|pgvector|timescaledb|mysql|mariadb|percona|mssql|oracle|cockroach(db)?',
  'mongo(db)?|redis|valkey|couchdb|couchbase|cassandra|scylla|neo4j|arangodb|influxdb|clickhouse|etcd',
  'elasticsearch|opensearch|solr|meilisearch|qdrant|prometheus|minio|rabbitmq|(cp-)?kafka|(cp-)?zookeeper',
].join('|')

/** In any registry: `postgres:17`, `bitnami/mongodb`, `mcr.microsoft.com/mssql/server`. */
const serverImage = new RegExp(`(^|/)(${servers})([-/](server|community|stack|ha|xe|free))*([:@]|$)`)

/** An image of the user's own has another name, but keeps the folder or the port of its base. */
const serverFolder = new RegExp(`^/((var/lib|var/opt|bitnami)/(${servers}|pgsql)|data/db)(/|$)`)
const serverPorts: readonly unknown[] = [1433, 1521, 3306, 5432, 5984, 6379, 7687, 9042, 27017]

/** The persistent files that the workload's database servers write to. */
export function databaseMountsOf(workload: AnyObject): readonly Mount[] {
  const containers = valuesAt(podSpecOf(workload), 'containers').filter(
    container =>
      stringsAt(container, 'image').some(image => serverImage.test(image)) ||
      valuesAt(container, 'ports.containerPort').some(port => serverPorts.includes(port)),
  )
  const names = containers.flatMap(container => stringsAt(container, 'name'))
  return mountsOf(workload).filter(
    ({ store, container, path, isReadOnly, isShortLived }) =>
      store.type !== 'emptyDir' &&
      !isReadOnly &&
      !isShortLived &&
      (names.includes(container) || serverFolder.test(path)),
  )
}

export const runsDatabase = (workload: AnyObject): boolean => databaseMountsOf(workload).length > 0

/** The lab's workloads that have left the manifests, and still serve the files of this one: it under an earlier name. */
export async function findFormerServers(
  reader: ClusterReader,
  catalog: Catalog,
  workload: AnyObject,
): Promise<readonly AnyObject[]> {
  const mounts = databaseMountsOf(workload)
  if (mounts.length === 0) return []
  const lists = ['Deployment', 'StatefulSet'].map(kind => reader.list({ apiVersion: 'apps/v1', kind }))
  return (await Promise.all(lists))
    .flat()
    .filter(other => isManagedByLab(catalog.lab, other) && !catalog.find(refOf(other)))
    .filter(other => databaseMountsOf(other).some(old => mounts.some(mount => mountsSameFiles(old, mount))))
}
