// The job of github.com/geerlingguy/ansible-role-apache.
import { defineRole, resources } from 'andamio'

const { aptPackages, aptPackagesAbsent, editFile, file, fileAbsent, read, sh, symlink, systemdUnit, template } =
  resources
const root = '/etc/apache2'
const packages = ['apache2', 'apache2-utils']

/** @type {(kind: string, name: string) => ReturnType<typeof symlink>} */
const enable = (kind, name) =>
  symlink({ path: `${root}/${kind}-enabled/${name}`, target: `../${kind}-available/${name}` })

/** @typedef {{ name: string, aliases?: string[], root?: string, extra?: string, tls?: { certificate: string, key: string } }} Site */

export default defineRole({
  name: 'apache',
  summary: 'Serves virtual hosts with Apache.',
  vars: {
    state: 'present',
    port: 80,
    reload: false,
    sites: /** @type {Site[]} */ ([{ name: 'localhost', root: '/var/www/html' }]),
    removeDefaultSite: false,
    mods: ['rewrite', 'ssl'],
    disabledMods: /** @type {string[]} */ ([]),
    confs: /** @type {string[]} */ ([]),
    disabledConfs: /** @type {string[]} */ ([]),
  },
  resources({ state, port, reload, sites, removeDefaultSite, mods, disabledMods, confs, disabledConfs }) {
    if (state !== 'present') return [aptPackagesAbsent(packages, { purge: state === 'purged' })]
    const settings = [
      editFile({ path: `${root}/ports.conf`, edits: [{ line: `Listen ${port}`, match: /^Listen / }] }),
      mods.map(name => enable('mods', `${name}.load`)),
      disabledMods.map(name => fileAbsent(`${root}/mods-enabled/${name}.load`)),
      confs.map(name => enable('conf', `${name}.conf`)),
      disabledConfs.map(name => fileAbsent(`${root}/conf-enabled/${name}.conf`)),
      removeDefaultSite && fileAbsent(`${root}/sites-enabled/000-default.conf`),
    ]
    // A site waits for its certificate, which certbot can only get from a running server.
    const certificates = sites.flatMap(({ tls }) => tls?.certificate ?? [])
    const script = sh`for path in ${certificates}; do [ ! -e "$path" ] || echo "$path"; done`
    return [
      aptPackages(packages),
      settings,
      read({ id: 'certificates', script }, found => {
        const ready = sites.filter(({ tls }) => !tls || found.split('\n').includes(tls.certificate))
        const content = template(new URL('./vhosts.conf', import.meta.url), { port, sites: ready })
        const vhosts = [file({ path: `${root}/sites-available/vhosts.conf`, content }), enable('sites', 'vhosts.conf')]
        const freshAfter = [settings, vhosts]
        return [vhosts, systemdUnit({ name: 'apache2', enabled: true, running: true, freshAfter, reload })]
      }),
    ]
  },
})
