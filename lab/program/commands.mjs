// @ts-check
// The commands of `andamio`, in the order of its help. Plain JavaScript, because `--help` reads it before TypeScript is
// loaded. The summaries stand here, so that the list of commands loads none of them.

/** @typedef {readonly [summary: string, load: () => Promise<{ default: import('../commands/command.ts').Command }>]} Entry */

// biome-ignore format: one line for each command
/** @type {Record<string, Record<string, Entry>>} */
const groups = {
  Lab: {
    init: ['write an inventory that runs the project in this folder', () => import('../commands/init/command.mjs')],
    up: ['build the lab, or bring it back to what its inventory says', () => import('../commands/up/command.mjs')],
    status: ['show the state of hosts, nodes and pods, and the causes of trouble', () => import('../commands/status/command.mjs')],
    list: ['list the labs of this machine', () => import('../commands/list/command.mjs')],
    stop: ['shut the hosts down and keep their data; up starts them again', () => import('../commands/stop/command.mjs')],
    down: ['remove the lab', () => import('../commands/down/command.mjs')],
    backup: ["write the cluster's objects, keys and volumes into one encrypted file", () => import('../commands/backup/command.mjs')],
    restore: ['bring the lab back to a backup, on its hosts or on new ones', () => import('../commands/restore/command.mjs')],
    checkpoint: ['save all disks of a local lab, or revert to them', () => import('../commands/checkpoint/command.mjs')],
  },
  Application: {
    image: ['build or load an image, for pods that you start with kubectl', () => import('../commands/image/command.mjs')],
    logs: ["follow the logs of an app's pods", () => import('../commands/logs/command.mjs')],
    render: ["print an app's objects as plain YAML, for kubectl or another cluster", () => import('../commands/render/command.mjs')],
    restart: ['replace all pods of a system or app', () => import('../commands/restart/command.mjs')],
    forward: ['forward local ports to the lab', () => import('../commands/forward/command.mjs')],
    dashboard: ['print the address of the dashboard, and a read-only token', () => import('../commands/dashboard/command.mjs')],
  },
  Access: {
    env: ['give this terminal its lab, for andamio, kubectl and Helm', () => import('../commands/env/command.mjs')],
    ssh: ['open a shell on a host', () => import('../commands/ssh/command.mjs')],
    'ssh-config': ['print an ssh_config or an Ansible inventory for the hosts', () => import('../commands/ssh-config/command.mjs')],
    exec: ['run a command on many hosts', () => import('../commands/exec/command.mjs')],
    kubectl: ['run kubectl on the cluster; it need not be installed', () => import('../commands/kubectl/command.mjs')],
    kubeconfig: ['fetch the kubeconfig, or --merge it into yours', () => import('../commands/kubeconfig/command.mjs')],
  },
  Diagnostic: {
    verify: ['run the acceptance checks', () => import('../commands/verify/command.mjs')],
    doctor: ['look for problems that would block `up`', () => import('../commands/doctor/command.mjs')],
    drift: ['list what differs from the inventory, for cron and CI', () => import('../commands/drift/command.mjs')],
    diagnose: ['collect states and logs in one archive', () => import('../commands/diagnose/command.mjs')],
    smoke: ["test an inventory's provider with a lab that is removed afterwards", () => import('../commands/smoke/command.mjs')],
  },
  Teaching: {
    demo: ['show the systems at work', () => import('../../course/commands/demo/command.mjs')],
    drill: ['break the lab on purpose, and practice the repair', () => import('../../course/commands/drill/command.mjs')],
    grade: ['give points for the checks of a rubric, or collect the results of a class', () => import('../../course/commands/grade/command.mjs')],
  },
  Role: {
    new: ['write a role to start from: new role NAME', () => import('../commands/new/command.mjs')],
    test: ['test a role on a scratch host', () => import('../commands/test/command.mjs')],
    secrets: ['edit a file of encrypted secrets: secrets edit FILE', () => import('../commands/secrets/command.mjs')],
  },
  Other: {
    cost: ['show what labs in the cloud cost', () => import('../commands/cost/command.mjs')],
    expired: ['list expired cloud labs', () => import('../commands/expired/command.mjs')],
    mirror: ['build packages and images for labs without internet', () => import('../commands/mirror/command.mjs')],
    'import-ansible': ["make an inventory from Ansible's", () => import('../commands/import-ansible/command.mjs')],
  },
}

export const commands = new Map(
  Object.entries(groups).flatMap(([group, members]) =>
    Object.entries(members).map(([name, [summary, load]]) => [name, { group, summary, load }]),
  ),
)

/**
 * Loads a command. Its summary is the first paragraph of its `--help`.
 * @param {string} name
 */
export async function loadCommand(name) {
  const entry = commands.get(name)
  if (!entry) throw new Error(`there is no command ${name}`)
  const { default: command } = await entry.load()
  const sentence = `${entry.summary.replace(/^./, letter => letter.toUpperCase())}.`
  return { ...command, summary: command.details ? `${sentence} ${command.details}` : sentence }
}
