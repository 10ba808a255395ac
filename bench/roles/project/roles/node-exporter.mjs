import { defineRole, resources } from 'andamio'

const { archive, directory, systemdUnit, template, user } = resources

export default defineRole({
  name: 'node-exporter',
  summary: "Exports the host's metrics, from a release archive.",
  vars: { url: '', sha256: '' },
  resources: ({ url, sha256 }) => {
    const program = archive({ url, sha256, path: '/opt/node-exporter', strip: 1 })
    const unitFile = template(new URL('../files/node-exporter.service', import.meta.url), {})
    return [
      user({ name: 'node-exporter', system: true }),
      directory({ path: '/var/lib/node-exporter', owner: 'node-exporter' }),
      program,
      systemdUnit({ name: 'node-exporter', unitFile, enabled: true, running: true, freshAfter: [program] }),
    ]
  },
})
