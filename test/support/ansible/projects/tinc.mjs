// The job of github.com/thisismitch/ansible-tinc: a VPN in which every host has the public key of every other.
import { defineRole, playbook, resources } from 'andamio'

const { aptPackages, command, directory, editFile, fetchFile, file, readFrom, systemdUnit, text } = resources
const net = '/etc/tinc/vpn'

const keys = defineRole({
  name: 'keys',
  summary: 'Creates a key pair, and keeps a copy of its public half.',
  resources: (_, { host }) => [
    aptPackages(['tinc']),
    directory({ path: net }),
    command({ id: 'key pair', run: 'tincd -n vpn -K2048', creates: `${net}/rsa_key.priv` }),
    fetchFile({ from: `${net}/rsa_key.pub`, into: 'fetched', name: host }),
  ],
})

const vpn = defineRole({
  name: 'vpn',
  summary: 'Connects to all other hosts.',
  resources(_, { host, lab }) {
    const all = lab.hostsOf('all')
    const inner = Object.fromEntries(all.map((name, index) => [name, `10.8.0.${index + 1}`]))
    const connections = all.filter(name => name !== host).map(name => `ConnectTo = ${name}\n`)
    const up = `#!/bin/sh\nip address add ${inner[host]}/24 dev $INTERFACE\nip link set $INTERFACE up\n`
    const settings = [
      directory({ path: `${net}/hosts` }),
      file({ path: `${net}/tinc.conf`, content: `Name = ${host}\n${connections.join('')}` }),
      file({ path: `${net}/tinc-up`, mode: '0755', content: up }),
    ]
    return [
      settings,
      editFile({ path: '/etc/hosts', edits: [{ block: all.map(name => `${inner[name]} ${name}.vpn`).join('\n') }] }),
      readFrom(all, { id: 'public key', script: `cat ${net}/rsa_key.pub` }, publicKeys => {
        const peers = Object.entries(publicKeys).map(([name, key]) =>
          file({
            path: `${net}/hosts/${name}`,
            content: text`Address = ${lab.addressOf(name)}\nSubnet = ${`${inner[name]}/32`}\n${key}\n`,
          }),
        )
        return [peers, systemdUnit({ name: 'tinc@vpn', enabled: true, running: true, freshAfter: [settings, peers] })]
      }),
    ]
  },
})

await playbook('tinc', { summary: 'Connects all hosts with tinc.' }, ({ play }) => [
  play('Make keys', { on: 'all', roles: [keys] }),
  play('Connect', { on: 'all', roles: [vpn] }),
])
