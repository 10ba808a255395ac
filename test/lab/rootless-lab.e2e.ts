/**
 * The shipped lab on a student's laptop, from the README's command with empty caches to `down`. It tests the last commit,
 * not the working tree. The test itself needs root; 45 minutes.
 */
import { join } from 'node:path'
import { expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { causesIn, warningsIn } from '../support/day/student.ts'
import { useDebianLaptop } from '../support/debian-laptop.ts'
import { expectShown, readSection } from '../support/first-lab.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { runScript } from '../support/ordinary-user.ts'
import { changedIds, commandLine, startCommand } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const laptop = useDebianLaptop()

/** This machine's clock cannot be set, so only andamio sees the time that the laptop has slept. */
let secondsAsleep = 0

function start(playbook: string, ...args: readonly string[]) {
  const later =
    secondsAsleep > 0 ? ['NO_FAKE_STAT=1', 'faketime', '--exclude-monotonic', '-f', `+${secondsAsleep}`] : []
  const command = [...commandLine(playbook), '--json', ...args]
  return startCommand(playbook, [...laptop.asUser(), ...later, ...command])
}

async function succeed(playbook: string, ...args: readonly string[]) {
  const result = await start(playbook, ...args).done
  expect(result.exit, `exit status of ${playbook}`).toBe(0)
  return result
}

/** Runs the shipped client as `up` advises, through `forward`. */
async function runClient(script: string): Promise<string> {
  const forward = start('forward')
  try {
    await forward.until(event => event.type === 'notice' && event.text.includes('Ctrl-C'))
    const client = 'node "$checkout/images/file-manager/client/clienteFileManager.mjs" --lab lab 127.0.0.1'
    return await laptop.sh(`checkout=$PWD; cd "$(mktemp -d)"; client() { ${client} "$@"; }\n${script}`)
  } finally {
    forward.kill('SIGINT')
    await forward.done
  }
}

const upload = (name: string) => runClient(`echo ${name} >${name}; client upload --force ${name}`)
const listFiles = async () => (await runClient('client lls')).match(/(first|second)\.txt/g)
const kubectl = (args: string) => laptop.sh(`~/kubectl --kubeconfig ~/.kube/config ${args}`)
const readNetwork = () =>
  laptop.administer('ip -brief link; ip route; ip netns; nft --stateless list ruleset; sysctl net.ipv4.ip_forward')

/** Pastes sections of "Your first lab". */
async function paste(...sections: readonly number[]): Promise<void> {
  // Each command has a shell of its own, which repeats the page's `env`.
  let env = ''
  for (const example of sections.flatMap(section => readSection(section))) {
    const output = await laptop.sh(sh`bash -c ${`${env}\n${example.command}`} 2>&1 || echo "exit $?"`)
    expectShown(example, output)
    const exit = { 'npx andamio up --check': '2', 'andamio status': '70' }[example.command]
    expect.soft(/^exit (\d+)$/m.exec(output)?.[1], `exit status of ${example.command}`).toBe(exit)
    if (example.command.startsWith('eval ')) env = example.command
  }
}

step('one sudo command prepares the laptop', async () => {
  await laptop.sh('npm ci')
  const { end } = await start('up').done
  await laptop.administer(/^sudo .*/m.exec(end?.failure?.next ?? '')?.[0] ?? expect.unreachable('no command'))
  await succeed('doctor')
})

step(
  "up makes the predicted changes, and the laptop's network stays as it is",
  async () => {
    const before = await readNetwork()
    await paste(1)
    const plan = await start('up', '--check').done
    expect.soft(changedIds(await succeed('up'))).toEqual(changedIds(plan))
    expect(await readNetwork()).toBe(before)
  },
  firstUp,
)

step('"Your first lab" prints what the page shows', async () => {
  await paste(3, 4, 5)
  await succeed('forward', '--stop')
})

step("the client and the user's own kubectl work, and a second up changes nothing", async () => {
  await upload('first.txt')
  expect(changedIds(await succeed('up'))).toEqual([])
  await succeed('kubeconfig', '--merge')
  await runScript([], sh`install "$(command -v kubectl)" ${join(laptop.home, 'kubectl')}`)
  expect((await kubectl('get nodes --no-headers')).match(/ Ready /g)).toHaveLength(4)
})

step('verify passes', () => succeed('verify'))

step('an app with a Dockerfile runs, and a closed probe serves no file', async () => {
  writeFiles(join(laptop.home, 'notes'), {
    Dockerfile: 'FROM debian:13-slim\nRUN useradd notes && echo built >/note\nUSER notes\nCMD ["sleep", "infinity"]\n',
    'notes.yaml': `{ apiVersion: apps/v1, kind: Deployment, metadata: { name: notes }, spec: {
  selector: { matchLabels: { app: notes } },
  template: { metadata: { labels: { app: notes } }, spec: {
    terminationGracePeriodSeconds: 1, containers: [{ name: notes, image: notes }] } } } }`,
  })
  const additions = '  probe: { files: false }\napps: { notes: /home/student/notes }'
  await laptop.sh(sh`git checkout inventory; echo ${additions} >>inventory/local.yaml`)
  expect(warningsIn(await succeed('up')).join('\n')).not.toContain('not confined')
  expect(await kubectl('exec deployment/notes -- cat /note')).toBe('built')
  const put = "curl -so /dev/null -w '%{http_code}' -T /etc/hostname http://cp:30080/files/name"
  expect(await laptop.sh(sh`npx andamio ssh cp -- ${put}`)).toBe('404')
})

step('on another network, status names the resolver, and after up hosts and pods use the new one', async () => {
  await laptop.administer(`ip route replace prohibit 192.168.77.3; ip address replace 192.168.78.1 dev lo
pidof dnsmasq || dnsmasq --no-resolv --bind-interfaces --listen-address 192.168.78.1 --local /home.test/ \\
  --host-record printer.home.test,192.168.78.9
echo nameserver 192.168.78.1 >/etc/resolv.conf`)
  expect(causesIn(await succeed('status')).map(({ part }) => part)).toContain('The resolver of the hosts')
  await succeed('up')
  const lookUp = 'getent hosts printer.home.test'
  expect(await kubectl(`exec deployment/notes -- ${lookUp}`)).toContain('192.168.78.9')
  expect(await laptop.sh(`npx andamio ssh nfs -- ${lookUp}`)).toContain('192.168.78.9')
})

step('after stop and a reboot, up starts the lab without a network and without the cache', async () => {
  await succeed('stop')
  await laptop.reboot()
  await laptop.administer('ip link set wlan0 down')
  await laptop.sh('rm -r ~/.cache/andamio')
  const { events } = await succeed('up')
  expect(events.filter(event => event.type === 'progress' && event.task === 'mirror')).toEqual([])
  expect(await listFiles()).toEqual(['first.txt'])
})

step('backup works', () => succeed('backup', '--out', '../lab.tar.age'))

step('restore brings back the files of the backup', async () => {
  await upload('second.txt')
  await succeed('restore', '../lab.tar.age', '--yes')
  expect(await listFiles()).toEqual(['first.txt'])
})

step('after a sleep of 10 minutes, and one of 3 days, up sets the clocks, and no upload is lost', async () => {
  await laptop.sh('rm -f ~/enough; : >~/acknowledged')
  const writing = runClient(`until [ -e ~/enough ]; do
  name=$(date +%s).note; echo $name >$name
  if client upload $name; then echo $name >>~/acknowledged; fi; sleep 2
done`)
  const countUploads = async () => Number(await laptop.sh('wc -l <~/acknowledged'))
  const expectUpload = async () =>
    expect.poll(countUploads, { timeout: minutes(1), interval: 500 }).toBeGreaterThan(await countUploads())
  try {
    await expectUpload()
    const converged = await succeed('up')
    for (const seconds of [600, 3 * 86_400]) {
      // A suspend stops the clocks of the hosts: afterwards, only the laptop's time of day has moved on.
      secondsAsleep += seconds
      const up = await succeed('up')
      expect(changedIds(up).filter(id => id.includes(' clock '))).toHaveLength(5)
      figure(
        `up after ${seconds} s of sleep, beside a converged one`,
        up.seconds / converged.seconds,
        { atMost: 3 },
        'times',
      )
      await expectUpload()
    }
  } finally {
    await laptop.sh('touch ~/enough')
    await writing
  }
  await runClient(`client download '*.note'; xargs cat <~/acknowledged | cmp - ~/acknowledged`)
  say(`${await countUploads()} uploads were acknowledged`)
  await succeed('status')
})

step('down leaves nothing', async () => {
  await succeed('down', '--yes')
  await expect.poll(() => laptop.administer("ps -eo uid=,args= | awk '$1 >= 1000 && $1 != 65534'")).toBe('')
  expect(await laptop.sh('rm -r ~/.cache/andamio; find ~/.local/state -path "*/andamio/*"')).toBe('')
})
