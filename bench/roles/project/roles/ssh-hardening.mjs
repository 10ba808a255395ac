import { defineRole, resources } from 'andamio'

const { authorizedKeys, editFile, file, permissions, systemdUnit, template, user } = resources

export default defineRole({
  name: 'ssh-hardening',
  summary: 'Allows logins by key only, and adds an administrator.',
  vars: {
    key: '',
    settings: { PasswordAuthentication: 'no', X11Forwarding: 'no', MaxAuthTries: 4, Banner: '/etc/ssh/banner' },
  },
  resources: ({ key, settings }) => {
    const configuration = editFile({
      path: '/etc/ssh/sshd_config',
      edits: Object.entries(settings).map(([name, value]) => ({
        line: `${name} ${value}`,
        match: new RegExp(`^#?${name} `),
      })),
      validate: 'sshd -t -f "$file"',
    })
    return [
      user({ name: 'admin', groups: ['sudo'] }),
      authorizedKeys({ user: 'admin', keys: [key] }),
      file({ path: '/etc/ssh/banner', content: template(new URL('../files/banner', import.meta.url), {}) }),
      configuration,
      permissions({ path: '/etc/ssh/sshd_config', mode: '0600' }),
      systemdUnit({ name: 'ssh', enabled: true, running: true, freshAfter: [configuration], reload: true }),
    ]
  },
})
