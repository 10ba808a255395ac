import { defineRole } from '../../engine/play/roles/role.ts'
import { aptHold } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { assertion } from '../../engine/resources/assertion.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { combineLate, osOf, packageOf, sourceOf } from '../../kube/source.ts'
import { containerdPackages } from '../../kube/upstream-containerd.ts'
import { minorOf, versions } from '../../kube/versions.ts'
import { originalsKept, type ReplacedFiles } from '../base/originals.ts'
import { containerdConfig, schemaIn, trialScript } from './config.ts'
import { dropIns } from './drop-ins.ts'
import { certsFolder, otherRegistries, registries, registryFiles, upstreamNames } from './registries.ts'

const { version } = versions.containerd
const configFile = '/etc/containerd/config.toml'

export const containerdFiles: ReplacedFiles = {
  role: 'containerd',
  paths: ['/etc/apt/sources.list.d/docker.sources', '/etc/apt/keyrings/docker.asc', configFile, ...registryFiles],
  // Not config.toml, which goes with its package.
  wasPlayed: upstreamNames.map(name => `[ -e ${certsFolder}/${name}/ca.crt ]`).join(' && '),
  // Containers keep running while containerd restarts.
  reload: 'if systemctl is-active --quiet containerd; then systemctl restart containerd; fi',
}

export const containerd = defineRole({
  name: 'containerd',
  summary: `Installs containerd ${minorOf(version)} with runc.`,
  vars: {
    /** TOML text, as in containerd's manual, which is merged over the lab's config.toml. */
    config: '',
  },
  sources: (_, view) => {
    const origin = sourceOf(view).map(source => source.docker)
    const os = osOf(view)
    return [
      ...originalsKept(view, containerdFiles),
      aptRepository({
        name: 'docker',
        uri: combineLate(origin, os, ({ url }, { id }) => `${url}/linux/${id}`),
        suite: os.map(({ codename }) => codename),
        components: ['stable'],
        key: { content: origin.map(({ key }) => key), fingerprint: origin.map(({ fingerprint }) => fingerprint) },
      }),
    ]
  },
  resources: (given, view) => {
    const content = containerdConfig(version, given.config)
    const validation = given.config !== '' && { validate: trialScript(content) }
    const config = { ...file({ path: configFile, content, ...validation }), variable: 'containerd.config' }
    // The package starts with a configuration that disables the CRI plugin.
    const packages = containerdPackages(view)
    const unit = systemdUnit({ name: 'containerd', enabled: true, running: true, freshAfter: [config] })
    // With upstream as the source, any patch version is accepted.
    const exact = packageOf(view, 'containerd', 'containerd.io').keeps === undefined
    return [
      packages,
      aptHold(['containerd.io']),
      directory({ path: certsFolder }),
      ...registries(view),
      otherRegistries(view),
      dropIns(view),
      config,
      unit,
      assertion({
        id: 'containerd, runc and their configuration belong together',
        script: installedScript(exact),
        expect: `containerd.io ${exact ? version : minorOf(version)}: /usr/bin/containerd /usr/bin/runc, schema ${schemaIn(content)}`,
        next: 'Remove the containerd or runc that comes before the packaged one in the PATH, then run again.',
        after: [packages, config, unit],
      }),
    ]
  },
})

/**
 * Reads dpkg and config.toml, because starting containerd to get its version takes half a second on a small host.
 * Prints the whole version, `2.3.7`, or its minor.
 */
function installedScript(exact: boolean): string {
  const stripSuffix = exact ? '%%-*' : '%.*-*'
  return `
version=$(dpkg-query -Wf '\${Version}' containerd.io 2>/dev/null) || version=none
schema=none
if [ -e ${configFile} ]; then
  while read -r key _ value _; do if [ "$key" = version ]; then schema=$value; break; fi; done <${configFile}
fi
echo "containerd.io \${version${stripSuffix}}: $(command -v containerd || echo -) $(command -v runc || echo -), schema $schema"`
}
