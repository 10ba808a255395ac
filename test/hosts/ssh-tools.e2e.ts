/**
 * Real scp and ansible-playbook work on local hosts with what `ssh-config` prints, and refuse a changed host key. Needs
 * root. Installs ansible-core into a folder of its own, once.
 */
import { join } from 'node:path'
import { beforeAll, expect } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { installAnsible } from '../support/ansible/oracle.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const size = { memory: '1G', cpus: 1 }
const hosts = { web1: { ...size, groups: ['web-servers'] }, db: size }
const lab = useNewLab({ name: 'tools', inventory: { hosts, groups: { 'web-servers': {} }, vars: {}, roles: [] } })
const ansible = await installAnsible()

writeFiles(lab.folder, {
  // As many tutorials advise.
  'ansible.cfg': '[defaults]\nhost_key_checking = False\ninterpreter_python = auto_silent\n',
  'site.yml': '- { hosts: web_servers, become: true, roles: [banner] }\n',
  'roles/banner/defaults/main.yml': 'banner_greeting: Welcome\n',
  'roles/banner/templates/banner.j2': '{{ banner_greeting }} to {{ ansible_facts.hostname }}\n',
  'roles/banner/handlers/main.yml': '- { name: reload ssh, service: { name: ssh, state: reloaded } }\n',
  'roles/banner/tasks/main.yml': `- template: { src: banner.j2, dest: /etc/ssh/banner, mode: "0644" }
- copy: { content: "Banner /etc/ssh/banner\\n", dest: /etc/ssh/sshd_config.d/banner.conf, mode: "0644" }
  notify: reload ssh
`,
})

/** Runs a command line in the lab's folder, and returns its exit status and all its output. */
async function run(line: string): Promise<{ readonly exit: number | null; readonly output: string }> {
  const env = {
    ...process.env,
    ...lab.env,
    PATH: `${ansible}:${process.env.PATH}`,
    ANSIBLE_HOME: join(lab.folder, '.ansible'),
  }
  const { exit, stdout, stderr } = await runForText('sh', ['-ec', line], { cwd: lab.folder, env, timeoutSeconds: 300 })
  return { exit, output: stdout + stderr }
}
const prints = (text: string, exit: unknown = 0) => ({ exit, output: expect.stringContaining(text) })

beforeAll(async () => {
  await lab.succeed('up')
  const print = `node ${join(project, 'playbooks/lib/cli.mjs')} ssh-config --inventory lab.yaml`
  expect(await run(`${print} >lab.ssh; ${print} --ansible >hosts.yml`)).toEqual({ exit: 0, output: '' })
}, firstUp)

step('scp copies to a host, and from one host to another', async () => {
  const copies = `scp -F lab.ssh site.yml web1:; scp -F lab.ssh web1:site.yml db.${lab.name}:/tmp/copy`
  expect(await run(copies)).toEqual({ exit: 0, output: '' })
  expect(await lab.on('db', 'cat /tmp/copy')).toContain('roles: [banner]')
})

step('ansible-playbook applies a role to a group of the lab', async () => {
  expect(await run('ansible-playbook -i hosts.yml site.yml')).toEqual(prints('changed=3'))
  expect(await run('ssh -F lab.ssh web1 true')).toEqual(prints('Welcome to web1'))
})

step('both refuse a host whose key has changed', async () => {
  await lab.on('db', 'rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl reload ssh')
  const refusal = prints('REMOTE HOST IDENTIFICATION HAS CHANGED', expect.toBeOneOf([4, 255]))
  await expect.poll(() => run('scp -F lab.ssh site.yml db:'), { timeout: 30_000 }).toEqual(refusal)
  expect(await run('ansible -i hosts.yml db -m ping')).toEqual(refusal)
})
