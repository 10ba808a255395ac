// The job of github.com/FiaasCo/borgbackup: each client may write to its own repository on a server, and to no other.
import { resolve } from 'node:path'
import { defineRole, playbook, resources, secretFile } from 'andamio'

const { aptPackages, authorizedKeys, command, cronJob, directory, file, readFrom, text, user } = resources
const key = '/etc/borg/key'

const prepare = defineRole({
  name: 'prepare',
  summary: 'Installs Borg, and gives each client a key.',
  resources: (_, { groups }) => [
    aptPackages(['borgbackup', 'cron']),
    groups.includes('clients') && [
      directory({ path: '/etc/borg', mode: '0700' }),
      command({ id: 'key', run: `ssh-keygen -q -t ed25519 -N '' -f ${key}`, creates: key }),
    ],
  ],
})

const server = defineRole({
  name: 'server',
  summary: 'Accepts the key of each client for its repository.',
  resources: (_, { lab }) => [
    user({ name: 'borg' }),
    readFrom(lab.hostsOf('clients'), { id: 'public key', script: `cat ${key}.pub` }, publicKeys => {
      const keys = Object.entries(publicKeys).map(
        ([name, line]) => `restrict,command="borg serve --restrict-to-repository ${name}" ${line}`,
      )
      return [authorizedKeys({ user: 'borg', keys, exclusive: true })]
    }),
  ],
})

const passphrase = secretFile(resolve('passphrase'))
const client = defineRole({
  name: 'client',
  summary: 'Creates its repository, and saves /etc/ssh every night.',
  resources(_, { host, lab }) {
    const address = lab.addressOf('store')
    const content = text`#!/bin/sh
export BORG_REPO=borg@${address}:${host} BORG_PASSCOMMAND='cat /etc/borg/passphrase'
exec borg --rsh 'ssh -i ${key} -o UserKnownHostsFile=/etc/borg/known_hosts -o UpdateHostKeys=no' "$@"\n`
    return [
      readFrom('store', { id: 'host key', script: 'cat /etc/ssh/ssh_host_ed25519_key.pub' }, hostKey => [
        file({ path: '/etc/borg/known_hosts', content: text`${address} ${hostKey}\n` }),
      ]),
      file({ path: '/etc/borg/passphrase', mode: '0600', content: passphrase }),
      file({ path: '/usr/local/bin/backup', mode: '0755', content }),
      command({ id: 'repository', run: 'backup init --encryption repokey', freshAfter: [] }),
      cronJob({ name: 'backup', schedule: '0 3 * * *', run: '/usr/local/bin/backup create ::{now} /etc/ssh' }),
    ]
  },
})

await playbook('borg', { summary: 'Sets up backups with Borg.' }, ({ play }) => [
  play('Prepare', { on: 'all', roles: [prepare] }),
  play('Admit the clients', { on: 'store', roles: [server] }),
  play('Create repositories', { on: 'clients', roles: [client] }),
])
