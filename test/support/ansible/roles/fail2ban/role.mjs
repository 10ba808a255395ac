// The job of github.com/Oefenweb/ansible-fail2ban.
import { defineRole, resources } from 'andamio'

const { aptPackages, aptPackagesAbsent, aptUpgrade, editFile, file, fileAbsent, folder, systemdUnit } = resources
const root = '/etc/fail2ban'

/** @typedef {Record<string, string | number | boolean>} Section */

/** @type {(name: string, section: Section) => string} */
const iniSection = (name, section) =>
  [`[${name}]`, ...Object.entries(section).map(([key, value]) => `${key} = ${value}`), ''].join('\n')

export default defineRole({
  name: 'fail2ban',
  summary: 'Bans addresses that fail to log in.',
  vars: {
    state: 'present',
    logLevel: 'INFO',
    logTarget: '/var/log/fail2ban.log',
    backend: 'systemd',
    ignore: ['127.0.0.1/8', '::1'],
    defaults: /** @type {Section} */ ({}),
    jails: /** @type {Record<string, Section>} */ ({ sshd: {} }),
    /** Local folders, by the name of the one that they add to: `filter.d`, `action.d` or `jail.d`. */
    folders: /** @type {Record<string, string>} */ ({}),
  },
  resources({ state, logLevel, logTarget, backend, ignore, defaults, jails, folders }) {
    if (state !== 'present') return [aptPackagesAbsent(['fail2ban'], { purge: state === 'purged' })]
    const common = { backend, ignoreip: ignore.join(' '), banaction: 'nftables', maxretry: 3, ...defaults }
    const sections = Object.entries(jails).map(([name, jail]) => iniSection(name, { enabled: true, ...jail }))
    const edits = [
      { section: 'Definition', key: 'loglevel', value: logLevel },
      { section: 'Definition', key: 'logtarget', value: logTarget },
    ]
    const config = [
      fileAbsent(`${root}/jail.d/defaults-debian.conf`),
      editFile({ path: `${root}/fail2ban.local`, create: true, edits }),
      file({ path: `${root}/jail.local`, content: [iniSection('DEFAULT', common), ...sections].join('\n') }),
      Object.entries(folders).map(([name, from]) => folder({ path: `${root}/${name}`, from, fileMode: '0644' })),
    ]
    return [
      aptPackages(['fail2ban', 'nftables', 'python3-systemd']),
      aptUpgrade({ only: ['fail2ban'] }),
      config,
      systemdUnit({ name: 'fail2ban', enabled: true, running: true, freshAfter: config }),
    ]
  },
})
