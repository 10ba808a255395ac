// @ts-check
// `npx andamio up --check` runs playbooks/up.mjs.
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { launcher } from '../../engine/inventory/called-as.mjs'
import { quietly, readArguments } from '../../engine/play/read-arguments.mjs'
import { watchOutput } from '../../engine/process/output.mjs'

const commands = {
  init: 'write an inventory that runs the project in this folder',
  up: 'build the lab, or bring it back to what its inventory says',
  status: 'show the state of hosts, nodes and pods, and the causes of trouble',
  list: 'list the labs of this machine',
  verify: 'run the acceptance checks',
  stop: 'shut the hosts down and keep their data; up starts them again',
  down: 'remove the lab',
  backup: "write the cluster's objects, keys and volumes into one encrypted file",
  restore: 'bring the lab back to a backup, on its hosts or on new ones',
  logs: "follow the logs of an app's pods",
  restart: 'replace all pods of a system or app',
  ssh: 'open a shell on a host',
  'ssh-config': 'print an ssh_config or an Ansible inventory for the hosts',
  exec: 'run a command on many hosts',
  new: 'write a role to start from: new role NAME',
  test: 'test a role on a scratch host',
  secrets: 'edit a file of encrypted secrets: secrets edit FILE',
  forward: 'forward local ports to the lab, for clients and browsers',
  kubectl: 'run kubectl on the cluster; it need not be installed',
  kubeconfig: 'fetch the kubeconfig, or --merge it into yours',
  dashboard: 'print the address of the dashboard, and a read-only token',
  doctor: 'look for problems that would stop an up',
  drift: 'list what differs from the inventory, for cron and CI',
  diagnose: 'collect states and logs in one archive',
  demo: 'show the systems at work',
  drill: 'break the lab on purpose, and practice the repair',
  grade: 'give points for the checks of a rubric, or collect the results of a class',
  cost: 'show what labs in the cloud cost',
  expired: 'list expired labs in the cloud',
  mirror: 'build packages and images for labs without internet',
  'import-ansible': "make an inventory from Ansible's",
}
const folders = {
  grade: 'scripts',
  init: 'scripts',
  list: 'scripts',
  mirror: 'scripts',
  new: 'scripts',
  test: 'scripts',
  secrets: 'scripts',
  'import-ansible': 'scripts',
}

/** Headings of the help. */
const groups = {
  Lab: 'init up status list stop down backup restore',
  Application: 'logs restart forward dashboard',
  Access: 'kubectl kubeconfig ssh ssh-config exec',
  Diagnostic: 'doctor verify drift diagnose',
  Teaching: 'demo drill grade',
  Role: 'new test secrets',
  Other: 'cost expired mirror import-ansible',
}

const [, file = '', ...words] = process.argv
const isLink = basename(file) === 'andamio'
// npx and npm scripts find the link in node_modules/.bin, which is not on the user's PATH.
const typed = isLink && !file.includes('node_modules') ? 'andamio' : 'npx andamio'
if (isLink) Reflect.set(globalThis, launcher, typed)

const [name = '--help', ...args] = words[0] === 'help' ? [...words.slice(1, 2), '--help'] : words
if (Object.hasOwn(commands, name)) {
  const folder = Reflect.get(folders, name) ?? 'playbooks'
  const program = new URL(`../../${folder}/${name}.mjs`, import.meta.url)
  process.argv = [process.execPath, fileURLToPath(program), ...args]
  await import(program.href)
} else if (name === '--version' || name === '-V') {
  watchOutput()
  process.stdout.write(`${JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version}\n`)
} else {
  watchOutput()
  const command = quietly(new Command(typed).description('Builds real Kubernetes labs over SSH.'))
  command.usage('<command> [options]').option('-V, --version', 'show the version').helpCommand(false)
  for (const [group, names] of Object.entries(groups))
    for (const [name, summary] of Object.entries(commands).filter(([name]) => names.split(' ').includes(name)))
      command.command(name).summary(summary).helpGroup(`${group} commands:`)
  const read = readArguments(command, [name])
  if ('help' in read)
    process.stdout.write(
      `${read.help}\nEach command has --help. Manuals: ${fileURLToPath(new URL('../../docs', import.meta.url))}\n`,
    )
  else if ('refused' in read) {
    process.stderr.write(`error   ${read.refused}\nnext    ${read.next}\n`)
    process.exitCode = 64
  }
}
