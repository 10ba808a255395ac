// The job of github.com/geerlingguy/ansible-role-redis.
import { defineRole, resources, Secret } from 'andamio'

const { aptPackages, aptPackagesAbsent, directory, file, systemdUnit, template } = resources

export default defineRole({
  name: 'redis',
  summary: 'Runs a Redis server.',
  vars: {
    state: 'present',
    enabled: true,
    port: 6379,
    bind: '127.0.0.1',
    password: new Secret(''),
    save: ['900 1', '300 10', '60 10000'],
    disabledCommands: /** @type {string[]} */ ([]),
    settings: /** @type {Record<string, string | number>} */ ({}),
  },
  resources(vars) {
    if (vars.state !== 'present')
      return [aptPackagesAbsent(['redis-server', 'redis-tools'], { purge: vars.state === 'purged' })]
    // The configuration comes before the package, so that Redis never runs without its password.
    const content = template(new URL('./redis.conf', import.meta.url), vars)
    const config = file({ path: '/etc/redis/redis.conf', mode: '0640', content })
    return [
      directory({ path: '/etc/redis', mode: '2770' }),
      config,
      aptPackages(['redis-server']),
      systemdUnit({ name: 'redis-server', enabled: vars.enabled, running: true, freshAfter: [config] }),
    ]
  },
})
