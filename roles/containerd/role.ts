import { AndamioError } from '../../engine/errors.ts'
import { defineRole } from '../../engine/play/roles/role.ts'
import { aptHold, aptPackages } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { assertion } from '../../engine/resources/assertion.ts'
import type { Content } from '../../engine/resources/content.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { combineLate, osOf, packageOf, sourceOf } from '../../kube/source.ts'
import { compatibility, images, minorOf, versions } from '../../kube/versions.ts'
import { dropIns } from './drop-ins.ts'
import { certsFolder, otherRegistries, registries } from './registries.ts'

const { version } = versions.containerd
const configFile = '/etc/containerd/config.toml'

export const containerd = defineRole({
  name: 'containerd',
  summary: `Installs containerd ${minorOf(version)} with runc.`,
  vars: {},
  sources: (_, view) => {
    const origin = sourceOf(view).map(source => source.docker)
    const os = osOf(view)
    return [
      aptRepository({
        name: 'docker',
        uri: combineLate(origin, os, ({ url }, { id }) => `${url}/linux/${id}`),
        suite: os.map(({ codename }) => codename),
        components: ['stable'],
        key: { content: origin.map(({ key }) => key), fingerprint: origin.map(({ fingerprint }) => fingerprint) },
      }),
    ]
  },
  resources: (_, view) => {
    const config = file({ path: configFile, content: containerdConfig(version) })
    // Docker's package starts with a configuration that disables the CRI plugin. For `replaces`, see
    // debian/control of docker/containerd-packaging.
    const desired = { ...packageOf(view, 'containerd', 'containerd.io'), replaces: ['containerd', 'runc'] }
    const packages = aptPackages([desired], { starts: ['containerd'] })
    const unit = systemdUnit({ name: 'containerd', enabled: true, running: true, freshAfter: [config] })
    // With upstream as the source, any patch version is accepted.
    const exact = desired.keeps === undefined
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
        expect: `containerd.io ${exact ? version : minorOf(version)}: /usr/bin/containerd /usr/bin/runc, schema ${schemaOf(version)}`,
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

/** Schema of the configuration file that this containerd version writes. Throws `version-unsupported`. */
export function schemaOf(version: string): number {
  const known = compatibility.containerdConfig as Readonly<Record<string, { readonly schema: number }>>
  const schema = known[minorOf(version)]?.schema
  if (schema !== undefined) return schema
  throw new AndamioError({
    code: 'version-unsupported',
    message: `The configuration schema of containerd ${version} is unknown.`,
    cause: `kube/versions.ts knows ${Object.keys(known).join(', ')}.`,
    next: 'Use one of these versions, or add the schema that `containerd config default` of that version prints.',
  })
}

/**
 * config.toml for a containerd version. Schemas 3 and 4 use the same keys for our settings; schema 2 differs.
 */
export function containerdConfig(version: string): Content {
  const schema = schemaOf(version)
  const file = new URL(schema === 2 ? './config.v2.toml' : './config.v3.toml', import.meta.url)
  return template(file, { schema, version, sandbox: images.pause, certs: certsFolder })
}
