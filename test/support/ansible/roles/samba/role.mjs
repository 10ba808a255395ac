// The job of github.com/bertvv/ansible-role-samba.
import { defineRole, resources } from 'andamio'

const { aptPackages, aptPackagesAbsent, command, directory, file, sh, systemdUnit, template, text, user } = resources
const packages = ['samba', 'samba-common', 'smbclient', 'samba-vfs-modules']

/** @typedef {Record<string, string | number>} Settings */

export default defineRole({
  name: 'samba',
  summary: 'Shares folders over SMB.',
  vars: {
    state: 'present',
    workgroup: 'WORKGROUP',
    root: '/srv/shares',
    homes: false,
    settings: /** @type {Settings} */ ({}),
    shares: /** @type {{ name: string, group?: string, mode?: string, settings?: Settings }[]} */ ([]),
    users: /** @type {{ name: string, password: import('andamio').Secret }[]} */ ([]),
  },
  resources(vars, { facts }) {
    if (vars.state !== 'present')
      return [aptPackagesAbsent([...packages, 'samba-common-bin'], { purge: vars.state === 'purged' })]
    const config = file({
      path: '/etc/samba/smb.conf',
      content: template(new URL('./smb.conf', import.meta.url), { ...vars, facts }),
      validate: 'testparm -s "$file"',
    })
    return [
      aptPackages(packages),
      vars.shares.map(({ name, group = 'users', mode = '0775' }) =>
        directory({ path: `${vars.root}/${name}`, owner: `root:${group}`, mode }),
      ),
      config,
      ['smbd', 'nmbd'].map(name => systemdUnit({ name, enabled: true, running: true, freshAfter: [config] })),
      vars.users.map(({ name, password }) => [
        user({ name, groups: ['users'] }),
        command({
          id: `password of ${name}`,
          run: sh`smbpasswd -s -a ${name}`,
          stdin: text`${password}\n${password}\n`,
          done: sh`pdbedit --list | grep -q ${`^${name}:`}`,
          reason: 'Samba keeps its users in a database',
          freshAfter: [],
        }),
      ]),
    ]
  },
})
