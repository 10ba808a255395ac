// The job of github.com/atosatto/ansible-dockerswarm: one manager founds a swarm, the others join, and nodes get labels.
import { defineRole, playbook, resources } from 'andamio'

const { aptPackages, command, readFrom, sh, systemdUnit } = resources
const isMember = { get: "docker info -f '{{.Swarm.LocalNodeState}}'", want: 'active' }

const found = defineRole({
  name: 'found',
  summary: 'Installs Docker, and founds the swarm on the first manager.',
  resources: (_, { host, lab }) => [
    aptPackages(['docker.io'], { starts: ['docker'] }),
    systemdUnit({ name: 'docker', running: true }),
    host === lab.hostsOf('managers')[0] &&
      command({
        id: 'found',
        ...isMember,
        run: 'docker swarm init --advertise-addr "$OWN" >/dev/null',
        env: { OWN: lab.addressOf(host) },
      }),
  ],
})

const node = defineRole({
  name: 'node',
  summary: 'Joins as a manager or a worker.',
  vars: { labels: ['plain'] },
  resources(_, { groups, lab }) {
    const [founder = ''] = lab.hostsOf('managers')
    const kind = groups.includes('managers') ? 'manager' : 'worker'
    const run = 'docker swarm join --token "$TOKEN" "$FOUNDER"'
    return [
      readFrom(founder, { id: `${kind} token`, script: `docker swarm join-token -q ${kind}`, secret: true }, TOKEN => [
        command({ id: 'join', ...isMember, run, env: { TOKEN, FOUNDER: lab.addressOf(founder) } }),
      ]),
    ]
  },
})

const label = defineRole({
  name: 'label',
  summary: 'Gives each node exactly its labels, from one manager.',
  resources: (_, { host, lab }) => [
    host === lab.firstSelected('managers') &&
      lab.hostsOf('all').map(name => {
        const labels = lab.varsOf(name, node).labels.toSorted()
        const get = sh`docker node inspect -f '{{range $name, $_ := .Spec.Labels}}{{println $name}}{{end}}' ${name}`
        const run = `for old in $(${get}); do docker node update --label-rm "$old" ${name}; done
${sh`docker node update ${labels.map(label => `--label-add=${label}=true`)} ${name}`}`
        return command({ id: `labels of ${name}`, get, want: labels.join('\n'), run })
      }),
  ],
})

await playbook('swarm', { summary: 'Builds a Docker swarm.' }, ({ play }) => [
  play('Found', { on: 'all', roles: [found] }),
  play('Join', { on: 'all', roles: [node] }),
  play('Label', { on: 'managers', roles: [label] }),
])
