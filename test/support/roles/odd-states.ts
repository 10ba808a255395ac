/** For the sixth law: the resources of the catalogue, odd states of their files, and a comparison of the whole host. */
import type { AnyResource } from '../../../engine/resource/resource.ts'
import { resources as r } from '../../../engine/resources/catalogue.ts'
import { sha256 } from '../../../engine/resources/content.ts'
import { demoRepositories } from '../../../engine/resources/testing/debs.ts'
import type { ListResult } from '../../../engine/resources/testing/run-list.ts'
import { sh } from '../../../engine/shell/sh.ts'
import type { RealHost } from '../law-host.ts'

/** The tools for ACLs and attributes are moved off the PATH, because andamio must do without them. */
export const prepare: string = `mkdir /var/tools; mv /usr/bin/[gs]etfa* /var/tools
${demoRepositories}
cd /srv/debs/stable; gpg --batch --passphrase '' --quick-gen-key lab@example.org future-default
cp -r . /var/repo; cd /var/repo; gpg --clearsign --output InRelease Release
mkdir /var/origin; cd /var/origin; echo new >member; tar -cf ../a.tar member
git init -q; git add .; EMAIL=lab@example.org git commit -qm 1
mkdir -p /var/index/demo/demo-1.dist-info; cd /var/index/demo; touch demo-1.dist-info/RECORD
printf 'Metadata-Version: 2.1\\nName: demo\\nVersion: 1\\n' >demo-1.dist-info/METADATA
echo 'Wheel-Version: 1.0' >demo-1.dist-info/WHEEL; python3 -m zipfile -c demo-1-py3-none-any.whl demo-1.dist-info
echo '<a href="demo-1-py3-none-any.whl">' >index.html
python3 -m venv --without-pip --system-site-packages /opt/venv; ln -s /usr/bin/pip /opt/venv/bin
useradd -mN -g users bob; install -d -o bob /home/bob/.ssh`

export interface Subject {
  readonly resource: AnyResource | readonly AnyResource[]
  /** The file that gets odd states. Default `/srv/odd/f`. */
  readonly path?: string
  /** What the resource declares of that file. Default: nothing, so it is a bystander. */
  readonly declares?: 'content' | 'removal'
  /** Other paths that it declares. */
  readonly also?: RegExp
  /** Applied before the odd state, and after the test. */
  readonly before?: AnyResource | string
  readonly after?: AnyResource | string
}

export const oddFile: string = '/srv/odd/f'

/** By the name in the catalogue, and a variant. `from` is a local folder with a file `f`. */
export async function subjectsOn(host: RealHost, from: string, key: string): Promise<Record<string, Subject>> {
  const [path, declares, content, owner] = [oddFile, 'content', 'new\n', 'bob'] as const
  const edits = [{ section: 'a', key: 'k', value: 1 }]
  const keys = { user: owner, keys: [key] }
  const keyFile = { path: '/home/bob/.ssh/authorized_keys', declares }
  const tar = { url: 'file:///var/a.tar', sha256: (await host.sh('sha256sum /var/a.tar')).slice(0, 64) }
  const signer = {
    content: await host.sh('gpg --armor --export'),
    fingerprint: await host.sh('gpg -k --with-colons | grep -m1 ^fpr | cut -d: -f10'),
  }
  const pair = (
    name: string,
    resource: AnyResource,
    absent: AnyResource,
    rest: Partial<Subject>,
  ): Record<string, Subject> => ({
    [name]: { resource, after: absent, ...(rest.path && { declares }), ...rest },
    [`${name}Absent`]: {
      ...rest,
      resource: absent,
      before: resource,
      after: absent,
      ...(rest.path && { declares: 'removal' }),
    },
  })
  const accounts = /^\/etc\/(passwd|group|g?shadow|sub[ug]id)(-|:team$)|^\/home\/team/
  const packages = {
    also: /^(\/opt\/|package:)demo-lib$/,
    before: 'dpkg -i /srv/debs/stable/demo-lib_1.deb; apt-mark auto demo-lib',
    after: 'dpkg -P demo-lib',
  }
  const venv = { venv: '/opt/venv' }
  return {
    ...pair('file', r.file({ path, content, owner }), r.fileAbsent(path), { path }),
    'file, preserved': { resource: r.file({ path, content, preserve: true, validate: 'true' }), declares },
    editFile: { resource: r.editFile({ path, edits }), declares },
    'editFile, in place': { resource: r.editFile({ path, edits, inPlace: true, follow: true }), declares },
    copy: { resource: r.copy({ path, from: '/var/origin/member', preserve: true }), declares },
    download: {
      resource: r.download({ path, url: 'file:///var/origin/member', sha256: sha256(content), owner }),
      declares,
    },
    folder: { resource: r.folder({ path: '/srv/odd', from, preserve: true }), declares },
    symlink: { resource: r.symlink({ path, target: '/dev/null' }), declares: 'removal' },
    permissions: { resource: r.permissions({ path: '/srv/odd', mode: '0750', owner }), also: /^\/srv\/odd$/ },
    ...pair('directory', r.directory({ path: '/srv/odd/d' }), r.directoryAbsent('/srv/odd/d'), { also: /odd\/d$/ }),
    ...pair('archive', r.archive({ ...tar, path: '/srv/odd', owner }), r.archiveAbsent('/srv/odd'), {
      also: /odd\/member$/,
    }),
    authorizedKeys: {
      resource: r.authorizedKeys(keys),
      ...keyFile,
      before: r.file({ path: keyFile.path, content: '', owner }),
    },
    authorizedKeysAbsent: { resource: r.authorizedKeysAbsent(keys), ...keyFile, before: r.authorizedKeys(keys) },
    ...pair('cronJob', r.cronJob({ name: 'odd', schedule: '@yearly', run: 'true' }), r.cronJobAbsent('odd'), {
      path: '/etc/cron.d/odd',
    }),
    ...pair('sysctl', r.sysctl({ 'net.ipv4.ip_default_ttl': 65 }, { name: '90-odd' }), r.sysctlAbsent('90-odd'), {
      path: '/etc/sysctl.d/90-odd.conf',
    }),
    ...pair(
      'systemdUnit',
      r.systemdUnit({ name: 'odd', unitFile: '[Service]\nExecStart=true\n' }),
      r.systemdUnitAbsent('odd'),
      { path: '/etc/systemd/system/odd.service' },
    ),
    ...pair('mount', r.mount({ what: 'tmpfs', where: '/mnt', type: 'tmpfs' }), r.mountAbsent('/mnt'), {
      path: '/etc/systemd/system/mnt.mount',
      also: /local-fs.target.wants/,
    }),
    ...pair('firewall', r.firewall({ allow: [{ port: 22 }] }), r.firewallAbsent(), {
      path: '/etc/andamio-firewall.nft',
      also: /andamio-firewall.service$/,
    }),
    ...pair(
      'aptRepository',
      r.aptRepository({ name: 'odd', uri: 'file:/var/repo', suite: './', key: signer }),
      r.aptRepositoryAbsent('odd'),
      { path: '/etc/apt/sources.list.d/odd.sources', also: /keyrings\/odd.asc$/ },
    ),
    hostname: { resource: r.hostname('odd'), path: '/etc/hostname', declares },
    hostsEntries: {
      resource: r.hostsEntries([{ address: '127.0.1.1', names: ['odd'] }]),
      path: '/etc/hosts',
      declares,
    },
    ...pair('user', r.user({ name: 'team' }), r.userAbsent('team', { removeHome: true }), {
      also: accounts,
      before: 'groupadd -f team',
    }),
    'user, existing': {
      resource: r.user({ name: 'team', comment: 'Team' }),
      before: 'useradd -mN -G adm team',
      after: 'userdel -r team',
      also: /^\/etc\/passwd(-|:team)$/,
    },
    ...pair('group', r.group({ name: 'team' }), r.groupAbsent('team'), { also: accounts }),
    ...pair('aptPackages', r.aptPackages(['demo-lib']), r.aptPackagesAbsent(['demo-lib']), { also: packages.also }),
    ...pair('aptHold', r.aptHold(['curl']), r.aptHoldAbsent(['curl']), { also: /^package:curl$/ }),
    aptUpgrade: { resource: r.aptUpgrade(), ...packages },
    aptAutoremove: { resource: r.aptAutoremove(), ...packages },
    ...pair(
      'pipPackages',
      r.pipPackages(['demo'], { ...venv, index: 'file:///var/index' }),
      r.pipPackagesAbsent(['demo'], venv),
      { also: /site-packages\/demo-/ },
    ),
    gitCheckout: { resource: r.gitCheckout({ repository: '/var/origin', path: '/srv/odd/code' }), also: /odd\/code/ },
    command: {
      resource: r.command({ id: 'touch', run: 'touch /srv/odd/done', creates: '/srv/odd/done' }),
      also: /odd\/done$/,
    },
  }
}

/** Scripts for the file `$f`, in an order in which they can be combined, and the refusals that each may cause. */
export const oddities: readonly (readonly [name: string, chance: number, script: string, ...refusals: string[]])[] = [
  ['Latin-1', 0.4, 'printf "# caf\\351\\n" >>$f'],
  ['CRLF', 0.2, 'printf "# dos\\r\\n# unended" >>$f'],
  ['private', 0.4, 'chmod 600 $f'],
  ['owner', 0.3, 'chown bob:users $f'],
  ['ACL', 0.5, '/var/tools/setfacl -m u:nobody:rw,g:adm:r $f'],
  ['default ACL', 0.3, '/var/tools/setfacl -dm u:daemon:rwx /srv/odd; chmod g+s /srv/odd'],
  ['attribute', 0.5, '/var/tools/setfattr -n user.k -v v $f'],
  ['hard link', 0.25, 'ln $f /srv/odd/twin'],
  ['symbolic link', 0.15, 'mv $f $f.target; ln -s $f.target $f', 'edit-refused', 'path-occupied'],
  ['bind mount', 0.12, 'cp -aL $f /srv/odd/source; mount --bind /srv/odd/source $f', 'path-mounted'],
  ['immutable', 0.08, 'chattr +i $(realpath $f)', 'path-read-only'],
]

export const unlock: string = 'chattr -fi $f $f.target /srv/odd/source || :; umount $f $f.target || :'

/** Accounts and packages have an entry each. Of an ACL, it leaves out the entries that are the mode. */
const snapshotProgram = `import hashlib, json, os, re, stat, struct
all = {}
for top in '/etc', '/home', '/opt', '/srv', '/usr/local':
  for folder, folders, files in os.walk(top):
    for path in (folder + '/' + name for name in folders + files):
      s = os.lstat(path)
      one = all[path] = dict(type=stat.S_IFMT(s.st_mode), mode=oct(s.st_mode), owner=f'{s.st_uid}:{s.st_gid}')
      if stat.S_ISLNK(s.st_mode): one['target'] = os.readlink(path); continue
      for name in os.listxattr(path):
        value = os.getxattr(path, name)
        one[name] = str([e for e in struct.iter_unpack('<HHI', value[4:]) if e[0] in (2, 4, 8)] if 'acl' in name else value)
      if re.fullmatch('/etc/(passwd|group|g?shadow|sub[ug]id)', path):
        all.update({path + ':' + line.split(':')[0]: dict(line=line) for line in open(path)})
      elif stat.S_ISREG(s.st_mode):
        data = open(path, 'rb').read()
        one.update(links=s.st_nlink, content=hashlib.md5(data).hexdigest(), latin=b'caf\\xe9' in data)
for name, rest in re.findall(r'^Package: (\\S+)(.*?)\\n\\n', open('/var/lib/dpkg/status').read(), re.M | re.S):
  all['package:' + name] = dict(state=hashlib.md5(rest.encode()).hexdigest())
print(json.dumps(all))`

export type Snapshot = Readonly<Record<string, Readonly<Record<string, unknown>>>>

export const takeSnapshot = async (host: RealHost): Promise<Snapshot> =>
  JSON.parse(await host.sh(sh`python3 -Sc ${snapshotProgram}`))

/** Each attribute that differs, as `[path, attribute]`. */
export const differences = (before: Snapshot, after: Snapshot): readonly (readonly [string, string])[] =>
  Object.keys({ ...before, ...after }).flatMap(path =>
    Object.keys({ ...before[path], ...after[path] })
      .filter(attribute => before[path]?.[attribute] !== after[path]?.[attribute])
      .map(attribute => [path, attribute] as const),
  )

/** Whether the subject declares a difference, or the check has announced it. */
export function isAnnounced(
  name: string,
  subject: Subject,
  check: ListResult,
  [path, attribute]: readonly [string, string],
): boolean {
  const { path: own = oddFile, declares, also } = subject
  if (also?.test(path)) return true
  if (!declares) return false
  const lists = (word: string) => check.changes.some(change => change.attribute.endsWith(word))
  const warns = (words: string) => check.warnings.some(warning => warning.includes(words))
  if (attribute === 'links' && (declares === 'removal' || warns('hard links'))) return true
  if (path === own && (declares === 'removal' || lists('type'))) return true
  const isEdit = /^(editFile|authorizedKeys)/.test(name)
  const names = [
    own,
    isEdit && `${own}.target`,
    ...(name.endsWith('in place') ? ['/srv/odd/twin', '/srv/odd/source'] : []),
  ]
  if (!names.includes(path)) return false
  if (attribute === 'latin') return !isEdit
  return attribute === 'content' || lists(attribute) || (attribute === 'mode' && warns('write access'))
}
