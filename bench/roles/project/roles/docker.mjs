import { defineRole, resources } from 'andamio'

const { aptPackages, directory, file, systemdUnit, template, user } = resources

export default defineRole({
  name: 'docker',
  summary: "Runs Debian's Docker, and lets a user use it.",
  vars: { operator: 'debian' },
  resources: ({ operator }) => {
    const settings = file({
      path: '/etc/docker/daemon.json',
      content: template(new URL('../files/daemon.json', import.meta.url), {}),
    })
    return [
      aptPackages(['docker.io']),
      directory({ path: '/etc/docker' }),
      settings,
      user({ name: operator, groups: ['docker'] }),
      systemdUnit({ name: 'docker', enabled: true, running: true, freshAfter: [settings] }),
    ]
  },
})
