import { expect } from 'vitest'
import { say } from '../log.ts'
import { randomFrom } from '../random.ts'
import type { ApplicationBed } from './application.ts'
import { injectedState } from './host-states.ts'
import { type Draw, oneOf, someOf } from './injection.ts'
import { Score } from './score.ts'
import { always, modifiedDirectory, modifiedFile, otherVersion, withoutPackages } from './shell-injections.ts'

/** One of several faults of a thing, all of which a run must repair. */
const repaired =
  (about: string, look: string, ...scripts: readonly string[]): Draw =>
  random => {
    const script = oneOf(scripts, random)
    return { what: script, about: [about], look, script: `(${script}) >/dev/null`, becomes: 'fixed' }
  }

const kept = (
  becomes: 'left' | 'refused',
  about: string | readonly string[],
  look: string,
  script: string,
  undo: string,
): Draw => always({ what: script, about: [about].flat(), look, script, becomes, undo })

const conf = '/etc/app/app.conf'
const keys = '/home/app/.ssh/authorized_keys'
const git = 'git --no-optional-locks -C /opt/code'
const packages = '/opt/venv/lib/python*/site-packages'

const draws: readonly Draw[] = [
  repaired(
    'user',
    `perl -e '@u = getpwnam "app"; print $u[6], crypt("of the test", $u[1]) eq $u[1]'`,
    'usermod -c other app',
    'usermod -L app',
    'echo app:other | chpasswd',
  ),
  repaired(keys, `cat ${keys}`, 'rm -r /home/app/.ssh', `sed -i 's/^/no-pty /' ${keys}`),
  repaired(
    conf,
    `sort ${conf}`,
    ...['/^port/d', 's/^port/#&/', 's/info/debug/', '1itrace', '/peer a/d', '/BEGIN/,/END/d'].map(
      edit => `sed -i '${edit}' ${conf}`,
    ),
  ),
  kept('refused', conf, `cat ${conf}`, `sed -i s/END/FIN/ ${conf}`, `sed -i s/FIN/END/ ${conf}`),
  repaired('seed', 'cat /etc/app/seed', 'rm /etc/app/seed'),
  kept('left', 'seed', 'cat /etc/app/seed', 'echo mine >/etc/app/seed', 'echo first >/etc/app/seed'),
  modifiedFile(['/etc/app/compose.yaml']),
  modifiedFile(['/opt/copy']),
  modifiedFile(['/opt/tool.tgz']),
  modifiedFile(['/opt/tool/version'], ['archive']),
  repaired('archive', 'find /opt/tool -printf "%p %m %u\\n" | sort', 'rm -r /opt/tool', 'rm -r /opt/tool/bin'),
  modifiedFile(['/opt/site/page', '/opt/site/bin/publish'], ['site']),
  repaired(
    'site',
    'find /opt/site -printf "%p %m %u %l\\n" | sort',
    'rm -r /opt/site',
    'rm -r /opt/site/bin',
    'ln -sfn bin /opt/site/index',
  ),
  modifiedDirectory(['/srv/data', '/srv/data/sub']),
  repaired('data', 'stat -c "%a %U" /srv/data/sub/file', 'chmod 4777 /srv/data/sub/file', 'chown -R 1 /srv/data'),
  repaired('old', 'ls /srv/old', 'mkdir /srv/old', 'cp -r /etc/app /srv/old'),
  repaired(
    'git',
    `${git} rev-parse HEAD; ${git} remote -v`,
    'rm -r /opt/code',
    `${git} checkout -q HEAD~`,
    `${git} remote set-url origin /other`,
  ),
  kept('refused', 'git', 'cat /opt/code/version', 'echo mine >/opt/code/version', `${git} checkout -q .`),
  repaired(
    'pip',
    `ls ${packages}`,
    `rm -r ${packages}/Demo*`,
    'runuser -u app -- /opt/venv/bin/pip install --no-index /srv/www/simple/*/*-1.0-*',
  ),
  repaired(
    'firewall',
    'nft list table inet andamio; systemctl is-enabled andamio-firewall',
    'nft delete table inet andamio',
    'nft add rule inet andamio input tcp dport 23 accept',
    'systemctl -q disable --now andamio-firewall',
  ),
  modifiedFile(['/etc/andamio-firewall.nft'], ['firewall']),
  repaired(
    'compose',
    'docker inspect -f {{.State.Status}} app_web_1',
    ...['stop', 'pause', 'rm -f'].map(verb => `docker ${verb} app_web_1`),
  ),
  repaired('upgrade', 'dpkg-query -W demo-lib', 'dpkg -i /srv/debs/stable/demo-lib_1.deb'),
  repaired('unused', 'dpkg-query -W demo-unused', 'dpkg -i /srv/debs/demo-unused_1.deb; apt-mark auto demo-unused'),
  withoutPackages(['demo-app']),
  otherVersion('demo-app', '9', false, 'fixed'),
  withoutPackages(['demo-port']),
  repaired(
    'index',
    // A command has a record for each role that has run it, and the laws run it without one.
    'ls /var/lib/andamio/ran | cut -d. -f1 | uniq; cat /home/app/index',
    'rm -r /var/lib/andamio/ran /home/app/index',
  ),
  modifiedFile(['/etc/app/machine']),
  modifiedFile(['/etc/app/boot.conf']),
  repaired('reboot', 'ls /run/reboot-required', 'touch /run/reboot-required'),
  repaired('channel', 'cat /etc/app/channel', 'rm /etc/app/channel'),
  modifiedFile(['/etc/app/feed']),
  repaired('beta', 'ls /etc/app/beta', 'touch /etc/app/beta'),
  kept(
    'left',
    ['channel', '/etc/app/feed', 'beta'],
    'cat /etc/app/channel',
    'echo beta >/etc/app/channel',
    'echo stable | tee /etc/app/feed >/etc/app/channel; rm /etc/app/beta',
  ),
  repaired('spool', 'ls /srv/spool', 'mkdir /srv/spool'),
  kept('left', 'spool', 'ls /srv/spool', 'mkdir -p /srv/spool/job', 'rm -r /srv/spool'),
  repaired('news', 'cat /etc/app/news', 'rm /etc/app/news'),
  kept(
    'left',
    'news',
    'cat /etc/app/news',
    'rm /srv/news /etc/app/news',
    'echo today | tee /srv/news >/etc/app/news; rm /etc/app/no-news',
  ),
]

/** Compares check and run for the role `application`: on the host as it is, then after random faults. */
export async function applicationStates(bed: ApplicationBed, count: number, seed: number): Promise<void> {
  const score = new Score()
  const [predicted, happened] = [await bed.account('check'), await bed.account('run')]
  expect(happened.why, 'failure of the first run').toEqual(undefined)
  score.add('the first run of the application', predicted, happened)
  const unused = new Set(draws)
  for (let number = 1; number <= count; number++) {
    const random = randomFrom(seed * 10_000 + number)
    // Every kind of fault is drawn before chance alone decides.
    const pool = (unused.size > 0 ? [...unused] : draws).map(draw => () => ({ ...draw(random), draw }))
    const chosen = someOf(pool, 1 + Math.floor(random() * 10), random)
    for (const { draw } of chosen) unused.delete(draw)
    await injectedState(bed, `state ${number}, app`, chosen, score)
  }
  say(`${draws.length - unused.size} of ${draws.length} kinds of faults were drawn`)
  say(`${score.changes} changes, ${score.percent} % predicted; ${score.unknownPercent.toFixed(1)} % listed as unknown`)
  expect([...score.misses, ...score.faults], 'wrong predictions and faults').toEqual([])
}
