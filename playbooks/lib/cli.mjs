#!/usr/bin/env node
// @ts-check
// The command `andamio` of the package: `npx andamio up --check` runs playbooks/up.mjs.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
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
  exec: 'run a command on many hosts',
  new: 'write a role to start from: new role NAME',
  test: 'test a role on a scratch host',
  forward: 'forward local ports to the lab, for clients and browsers',
  kubectl: 'run kubectl on the cluster; it need not be installed',
  kubeconfig: 'fetch the kubeconfig',
  dashboard: 'print the address of the dashboard, and a read-only token',
  doctor: 'look for problems that would stop an up',
  drift: 'list what differs from the inventory, for cron and CI',
  diagnose: 'collect states and logs in one archive',
  demo: 'show the systems at work',
  drill: 'break the lab on purpose, and practice the repair',
  cost: 'show what labs in the cloud cost',
  expired: 'list expired labs in the cloud',
  mirror: 'build packages and images for labs without internet',
  'import-ansible': "make an inventory from Ansible's",
}
const folders = {
  init: 'scripts',
  list: 'scripts',
  mirror: 'scripts',
  new: 'scripts',
  test: 'scripts',
  'import-ansible': 'scripts',
}

const [name = '--help', ...args] = process.argv.slice(2)
if (name in commands) {
  const folder = Reflect.get(folders, name) ?? 'playbooks'
  const program = new URL(`../../${folder}/${name}.mjs`, import.meta.url)
  process.argv = [process.execPath, fileURLToPath(program), ...args]
  await import(program.href)
} else if (name === '--version' || name === '-V') {
  watchOutput()
  process.stdout.write(`${JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version}\n`)
} else {
  watchOutput()
  const command = quietly(new Command('npx andamio').description('Builds real Kubernetes labs over SSH.'))
  command.usage('<command> [options]').option('-V, --version', 'show the version').helpCommand(false)
  for (const [name, summary] of Object.entries(commands)) command.command(name).summary(summary)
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
