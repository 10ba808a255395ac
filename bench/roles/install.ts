/** Five roles of a typical server, in a user's project with andamio as an installed package. */
import { cp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { sh } from '../../engine/shell/sh.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { say } from '../../test/support/log.ts'
import { type NativeHost, type NativeHosts, serveFolder } from '../../test/support/native-host.ts'
import { project as checkout } from '../../test/support/run-playbook.ts'

const roles = ['nginx', 'docker', 'postgresql', 'node-exporter', 'ssh-hardening']

/** Writes `project/` with its `lab.yaml` into `folder`, and the equivalent files for the other tools. */
export async function installRoles(folder: string, { hosts, sshConfig }: NativeHosts): Promise<string> {
  say('installing andamio into a project')
  for (const name of ['project', 'ansible', 'pyinfra'])
    await cp(new URL(name, import.meta.url), join(folder, name), { recursive: true })
  const project = join(folder, 'project')
  const [, release] = await Promise.all([installPackage(project, checkout), ...hosts.map(serveRelease)])
  const key = makeKey(project, 'admin').publicLine
  const inventory = {
    lab: 'server',
    provider: 'static',
    static: { sshConfig },
    hosts: Object.fromEntries(hosts.map(({ name }) => [name, {}])),
    roles: roles.map(name => `./roles/${name}.mjs`),
    vars: { 'node-exporter': release, 'ssh-hardening': { key } },
  }
  await writeFile(join(project, 'lab.yaml'), stringify(inventory))
  await writeFile(join(project, 'inputs.json'), JSON.stringify({ ...release, key }))
  return project
}

/** Copies `project/` to `release/`, with the andamio of another checkout. */
export async function installRelease(folder: string, release: string): Promise<void> {
  const filter = (path: string): boolean => !/\/(node_modules|package-lock\.json)$/.test(path)
  await cp(join(folder, 'project'), join(folder, 'release'), { recursive: true, filter })
  await installPackage(join(folder, 'release'), release)
}

export function installPackage(project: string, from: string): Promise<string> {
  const install = sh`cd ${project}; echo '{ "private": true }' >package.json
npm install --silent --prefer-offline --ignore-scripts --no-audit "./$(npm pack --silent ${from})"`
  return runLocalScript('npm install', install, { timeoutSeconds: 600 })
}

/** The hosts have no internet, so each serves Debian's build of the exporter as a release archive, the same on all. */
async function serveRelease(host: NativeHost) {
  await host.sh(`mkdir -p /srv/www/node-exporter; cd /srv/www
apt-get -qq update; apt-get -qq download prometheus-node-exporter
dpkg-deb -x *.deb package; mv package/usr/bin/prometheus-node-exporter node-exporter/node_exporter
tar --mtime=@1 -czf node-exporter.tgz node-exporter`)
  return (await serveFolder(host, '/srv/www')).download('node-exporter.tgz')
}

/** A script that fails unless each service answers with the declared settings. */
export const verifyServicesScript = `set -eux
curl -fsS http://127.0.0.1/ | grep 'It works'
runuser -u debian -- docker info --format '{{.LoggingDriver}}' | grep -x local
runuser -u postgres -- psql -At app -c 'show max_connections' | grep -x 50
curl -fsS 'http://127.0.0.1:9100/metrics?collect%5B%5D=loadavg' | grep '^node_load1 '
sshd -T | grep -x 'passwordauthentication no'`
