import { defineRole, resources } from 'andamio'

const { aptPackages, directory, editFile, file, fileAbsent, symlink, systemdUnit, template } = resources

export default defineRole({
  name: 'nginx',
  summary: 'Serves a site in place of the default one.',
  vars: { connections: 1024 },
  resources: ({ connections }) => {
    const configuration = [
      editFile({
        path: '/etc/nginx/nginx.conf',
        edits: [{ line: `  worker_connections ${connections};`, match: /worker_connections/ }],
      }),
      file({
        path: '/etc/nginx/sites-available/site',
        content: template(new URL('../files/site.conf', import.meta.url), {}),
      }),
      symlink({ path: '/etc/nginx/sites-enabled/site', target: '/etc/nginx/sites-available/site' }),
      fileAbsent('/etc/nginx/sites-enabled/default'),
    ]
    return [
      aptPackages(['nginx']),
      directory({ path: '/var/www/site', owner: 'www-data' }),
      file({
        path: '/var/www/site/index.html',
        content: template(new URL('../files/index.html', import.meta.url), {}),
      }),
      ...configuration,
      systemdUnit({
        name: 'nginx',
        enabled: true,
        running: true,
        freshAfter: configuration,
        reload: true,
        validate: 'nginx -t',
      }),
    ]
  },
})
