import { defineRole } from '../../../engine/play/roles/role.ts'
import { group, user } from '../../../engine/resources/accounts.ts'
import { command } from '../../../engine/resources/command.ts'
import { directory, symlink } from '../../../engine/resources/directory.ts'
import { file } from '../../../engine/resources/file.ts'
import { mount } from '../../../engine/resources/mount.ts'
import { systemdUnit } from '../../../engine/resources/unit.ts'

/** Resources that the lab's own roles do not use, so that the dry run is tested with them, too. */
export const catalogue = defineRole({
  name: 'catalogue',
  summary: 'One resource of each kind that no role of the lab uses.',
  vars: {},
  resources: () => {
    const settings = file({ path: '/srv/keeper/settings', content: 'pace=1\n', mode: '0640', owner: 'root:keepers' })
    return [
      group({ name: 'keepers', gid: 4711 }),
      user({
        name: 'keeper',
        uid: 4712,
        group: 'keepers',
        home: '/srv/keeper',
        shell: '/bin/false',
        groups: ['audio'],
      }),
      directory({ path: '/srv/keeper', owner: 'keeper:keepers', mode: '0750' }),
      settings,
      symlink({ path: '/srv/keeper/current', target: 'settings' }),
      command({ id: 'mark the keeper', run: 'date >/srv/keeper/mark', creates: '/srv/keeper/mark' }),
      mount({ what: 'tmpfs', where: '/srv/scratch', type: 'tmpfs', options: ['size=1m'] }),
      systemdUnit({
        name: 'keeper',
        unitFile: '[Service]\nExecStart=/bin/sleep infinity\n\n[Install]\nWantedBy=multi-user.target\n',
        enabled: true,
        running: true,
        freshAfter: [settings],
      }),
    ]
  },
})
