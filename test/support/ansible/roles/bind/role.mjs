// The job of github.com/bertvv/ansible-role-bind.
import { hash } from 'node:crypto'
import { defineRole, resources } from 'andamio'

const { aptPackages, aptPackagesAbsent, directory, file, read, sh, systemdUnit, template } = resources
const zoneFolder = '/var/cache/bind/zones'

/** @typedef {{ name: string, ip: string, aliases?: string[] }} Host */
/** @typedef {{ name: string, nameServer: string, hosts: Host[], networks?: string[], records?: string[] }} Zone */

/** @type {(address: string) => string} */
const reverseName = address => `${address.split('.').reverse().join('.')}.in-addr.arpa`

/**
 * A zone and its reverse zones, with their records apart from the SOA.
 * @param {Zone} zone
 */
function withReverseZones({ name, nameServer, hosts, networks = [], records = [] }) {
  const primary = `${nameServer}.${name}.`
  const forward = hosts.flatMap(host => [
    `${host.name} A ${host.ip}`,
    ...(host.aliases ?? []).map(alias => `${alias} CNAME ${host.name}`),
  ])
  const reverse = networks.map(network => ({
    name: reverseName(network),
    records: hosts
      .filter(({ ip }) => ip.startsWith(`${network}.`))
      .map(host => `${reverseName(host.ip)}. PTR ${host.name}.${name}.`),
  }))
  return [{ name, records: [...forward, ...records] }, ...reverse].map(zone => ({ ...zone, primary }))
}

/**
 * The serial rises only if the records differ from those that `stamps` names.
 * @param {ReturnType<typeof withReverseZones>[number]} zone
 * @param {string[]} stamps
 */
function zoneFile({ name, primary, records }, stamps) {
  const body = [`@ NS ${primary}`, ...records].join('\n')
  const sum = hash('sha256', body)
  const [, , oldSum, oldSerial = 0] = stamps.find(stamp => stamp.startsWith(`; ${name} `))?.split(' ') ?? []
  const serial = Number(oldSerial) + (sum === oldSum ? 0 : 1)
  return file({
    path: `${zoneFolder}/${name}`,
    owner: 'root:bind',
    mode: '0640',
    content: `; ${name} ${sum} ${serial}\n$TTL 1W\n@ SOA ${primary} hostmaster ${serial} 1D 1H 1W 1D\n${body}\n`,
    validate: sh`named-checkzone ${name} "$file"`,
  })
}

export default defineRole({
  name: 'bind',
  summary: 'Answers for DNS zones with BIND.',
  vars: {
    state: 'present',
    listen: ['127.0.0.1'],
    allowQuery: ['localhost'],
    log: 'data/named.run',
    options: /** @type {string[]} */ ([]),
    transferKeys: /** @type {{ name: string, secret: import('andamio').Secret }[]} */ ([]),
    zones: /** @type {Zone[]} */ ([]),
  },
  resources(vars) {
    if (vars.state !== 'present') return [aptPackagesAbsent(['bind9'], { purge: vars.state === 'purged' })]
    const zones = vars.zones.flatMap(withReverseZones)
    return [
      aptPackages(['bind9', 'bind9utils', 'dnsutils'], { startServices: false }),
      ['/var/cache/bind/data', zoneFolder].map(path => directory({ path, owner: 'root:bind', mode: '0770' })),
      read({ id: 'serials', script: `grep -rh '^; ' ${zoneFolder}` }, stamps => {
        const config = [
          zones.map(zone => zoneFile(zone, stamps.split('\n'))),
          file({
            path: '/etc/bind/named.conf',
            owner: 'root:bind',
            mode: '0640',
            content: template(new URL('./named.conf', import.meta.url), { ...vars, zones, zoneFolder }),
            validate: 'named-checkconf "$file"',
          }),
        ]
        return [config, systemdUnit({ name: 'bind9', enabled: true, running: true, freshAfter: config, reload: true })]
      }),
    ]
  },
})
