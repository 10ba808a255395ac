/** Changes that a user may have made to a host before its first run. Each must work on any blank host. */
export const beforeFirstRun: readonly (readonly [what: string, script: string])[] = [
  ['a line in /etc/hosts', 'echo "192.0.2.1 elsewhere" >>/etc/hosts'],
  ['forwarding on', 'echo 1 >/proc/sys/net/ipv4/ip_forward'],
  ['kernel settings with other values', 'echo "net.ipv4.ip_forward = 0" >/etc/sysctl.d/90-kubernetes.conf'],
  ['swap disabled at boot', 'systemctl -q mask swap.target'],
  ['a group with that number', 'groupadd -g 4711 keepers'],
  ['a user with another number', 'useradd -u 4750 keeper'],
  ['a shared folder that all may write', 'mkdir -p /mnt/nfs-share; chmod 0777 /mnt/nfs-share'],
  ['another port for mountd', 'mkdir -p /etc/nfs.conf.d; echo "[mountd]" >/etc/nfs.conf.d/andamio.conf'],
  [
    "a client's NFS package",
    'apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y install nfs-common >/dev/null',
  ],
  [
    'an incomplete configuration of containerd',
    'mkdir -p /etc/containerd; echo "version = 2" >/etc/containerd/config.toml',
  ],
  ['a folder of a registry', 'mkdir -p -m 0700 /etc/containerd/certs.d/ghcr.io'],
  ['another key for packages', 'mkdir -p /etc/apt/keyrings; echo none >/etc/apt/keyrings/kubernetes.asc'],
  ['settings of the registry', 'mkdir -p /etc/docker/registry; echo "version: 0.1" >/etc/docker/registry/push.yml'],
  ['a unit with that name', 'printf "[Service]\\nExecStart=/bin/sleep 1d\\n" >/etc/systemd/system/keeper.service'],
  ['another file system at that path', 'mkdir -p /srv/scratch; mount -t tmpfs other /srv/scratch'],
  ['a masked unit', 'systemctl -q mask nfs-server.service'],
  ['another masked unit', 'systemctl -q mask containerd.service'],
]
