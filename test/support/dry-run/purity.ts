/** Folder for the test's own files, which does not count as a change. */
const own = '/run/dry-run'

/** Folders with persistent files, except for those that the host itself writes at any time. */
const trees = '/etc /home /root /mnt /opt /srv /usr/local /var/lib /var/spool'
const itself = [
  '/var/lib/systemd',
  '/var/lib/apt/daily_lock',
  '/var/lib/logrotate',
  '/var/lib/private',
  '/var/lib/sudo',
]

/** Files that the cluster's pods and its store write at any time; objects are compared by their versions instead. */
const ofCluster = ['/var/lib/etcd', '/var/lib/kubelet/pods', '/mnt/nfs-share']

const listing = (left: readonly string[]): string => `
mkdir -p ${own}
listing() {
  find ${trees} -xdev \\( ${[...itself, ...left].map(path => `-path ${path}`).join(' -o ')} \\) -prune -o -printf '%p %y %m %U:%G %s %T@ %C@ %l\\n' | sort
  find /etc -xdev -type f -exec sha256sum {} + | sort -k 2
  dpkg-query -W -f='\${Package} \${Status} \${Version}\\n'
  systemctl list-unit-files --no-pager --no-legend --plain
  systemctl list-units --all --no-pager --no-legend --plain --type=service,mount,socket,swap |
    awk '$1 !~ /^(user|session|systemd-|apt-daily|dpkg-db|e2scrub|logrotate|man-db|fstrim|kubelet)/ { print $1, $2, $3, $4 }'
  cut -d' ' -f4- /proc/self/mountinfo
  hostname; cat /proc/swaps /proc/modules 2>/dev/null
  grep -s '' /proc/sys/net/ipv4/ip_forward /proc/sys/net/bridge/*
  cat /var/lib/nfs/etab 2>/dev/null
}`

/**
 * Records the state of the host: names, permissions, times and checksums of files, packages, units, mounts, settings.
 */
export const noteState = noteBut([])
export const noteNode = noteBut(ofCluster)

/** Prints the differences from the recorded state. */
export const differsFromNoted = differsBut([])
export const nodeDiffers = differsBut(ofCluster)

function noteBut(left: readonly string[]): string {
  return `${listing(left)}
listing >${own}/before 2>&1 || :`
}

function differsBut(left: readonly string[]): string {
  return `${listing(left)}
listing >${own}/after 2>&1 || :
diff ${own}/before ${own}/after | grep '^[<>]' | head -n 20`
}
