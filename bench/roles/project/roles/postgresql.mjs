import { defineRole, resources } from 'andamio'

const { aptPackages, command, editFile, sh, systemdUnit } = resources

/**
 * Runs a program as postgres unless a query lists `name`.
 * @param {string} name
 * @param {string} query
 * @param {string} run
 */
const create = (name, query, run) =>
  command({
    id: run,
    user: 'postgres',
    run,
    done: sh`psql -Atc ${query} | grep -qxF ${name}`,
    reason: 'Only the server knows its users and databases.',
  })

export default defineRole({
  name: 'postgresql',
  summary: 'Runs PostgreSQL with one database and its owner.',
  vars: { version: 15, database: 'app', clients: '10.0.0.0/8' },
  resources: ({ version, database, clients }) => {
    const folder = `/etc/postgresql/${version}/main`
    const configuration = [
      editFile({
        path: `${folder}/postgresql.conf`,
        edits: [
          { line: "listen_addresses = '*'", match: /^#?listen_addresses/ },
          { line: 'max_connections = 50', match: /^#?max_connections/ },
        ],
      }),
      editFile({
        path: `${folder}/pg_hba.conf`,
        edits: [{ line: `host ${database} ${database} ${clients} scram-sha-256` }],
      }),
    ]
    return [
      aptPackages([`postgresql-${version}`]),
      ...configuration,
      systemdUnit({ name: `postgresql@${version}-main`, running: true, freshAfter: configuration }),
      create(database, 'select rolname from pg_roles', sh`createuser ${database}`),
      create(database, 'select datname from pg_database', sh`createdb --owner ${database} ${database}`),
    ]
  },
})
