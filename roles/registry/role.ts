import { defineRole } from '../../engine/play/roles/role.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { labRegistry, registryFact } from '../../kube/registry/identity.ts'
import { originalsKept, type ReplacedFiles } from '../base/originals.ts'

const here = (name: string): URL => new URL(name, import.meta.url)
const etc = '/etc/docker/registry'
/** Readable by root and the service only: the key, and the hashes of the passwords. */
const secret = { mode: '0640', owner: 'root:docker-registry' }

export const registrySettings = ['tls.crt', 'tls.key', 'htpasswd', 'pull.htpasswd', 'pull.yml', 'push.yml'].map(
  name => `${etc}/${name}`,
)

export const registryFiles: ReplacedFiles = {
  role: 'registry',
  paths: [...registrySettings, '/etc/systemd/system/docker-registry.service'],
  wasPlayed: `[ -e ${etc}/pull.htpasswd ] || [ -e /etc/systemd/system/docker-registry-pull.service ]`,
  reload: 'systemctl daemon-reload',
}

export const registry = defineRole({
  name: 'registry',
  summary: "Runs the lab's own image registry, over TLS.",
  vars: { folder: '/var/lib/docker-registry' },
  resources: ({ folder }, view) => {
    const identity = view.lab.fact(registryFact)
    const address = view.lab.addressOf(view.host)
    const settings = { folder, address, name: labRegistry.name }
    const certificate = file({ path: `${etc}/tls.crt`, content: identity.map(({ certificate }) => certificate) })
    const key = file({ path: `${etc}/tls.key`, content: identity.map(({ key }) => key), ...secret })
    const logins = file({
      path: `${etc}/htpasswd`,
      content: identity.map(({ passwordFile }) => passwordFile),
      ...secret,
    })
    const pullLogins = file({
      path: `${etc}/pull.htpasswd`,
      content: identity.map(({ pullPasswordFile }) => pullPasswordFile),
      ...secret,
    })
    const push = file({
      path: `${etc}/push.yml`,
      content: template(here('push.yml'), { ...settings, port: labRegistry.pushPort }),
    })
    const pull = file({
      path: `${etc}/pull.yml`,
      content: template(here('pull.yml'), { ...settings, port: labRegistry.pullPort }),
    })
    return [
      ...originalsKept(view, registryFiles),
      // The package starts its own registry on our pull port; the first unit below replaces it.
      aptPackages(['docker-registry'], { starts: ['docker-registry'] }),
      directory({ path: folder, owner: 'docker-registry', mode: '0750' }),
      certificate,
      key,
      logins,
      pullLogins,
      push,
      pull,
      systemdUnit({
        name: 'docker-registry',
        unitFile: template(here('registry.service'), { folder, verb: 'push' }),
        enabled: true,
        running: true,
        freshAfter: [certificate, key, logins, push],
      }),
      systemdUnit({
        name: 'docker-registry-pull',
        unitFile: template(here('registry.service'), { folder, verb: 'pull' }),
        enabled: true,
        running: true,
        freshAfter: [certificate, key, pullLogins, pull],
      }),
    ]
  },
})
