#!/bin/sh
# Drops packets to Service addresses that kube-proxy has not translated. They would leave by the default route.
# Usage: service-network start SUBNET [EXCEPTION...] | service-network stop
set -eu
chain=ANDAMIO-SERVICES
iptables=iptables
# In a container, the kernel may lack nftables.
iptables -w -t mangle -S POSTROUTING >/dev/null 2>&1 || iptables='iptables-legacy'
mangle() { "$iptables" -w -t mangle "$@"; }

if [ "$1" = stop ]; then
  while mangle -D POSTROUTING -j $chain 2>/dev/null; do :; done
  if mangle -F $chain 2>/dev/null; then mangle -X $chain; fi
  exit 0
fi
subnet=$2
shift 2

# Networks in the range to which this node is connected directly.
neighbours() { ip -4 route show root "$subnet" scope link | awk '{ print $1 }'; }
# A campus network may have its name servers and proxies in the same range.
name_servers() { grep -hs '^nameserver' /etc/resolv.conf /run/systemd/resolve/resolv.conf | awk '$2 !~ /:/ { print $2 }'; }
proxies() {
  grep -rhsi proxy /etc/environment /etc/apt/apt.conf /etc/apt/apt.conf.d /etc/systemd/system/containerd.service.d |
    grep -v '^[[:space:]]*[#/]' | grep -oE '://[^/" ]+' | sed -E 's,^://(.*@)?,,; s,:.*,,' | sort -u |
    xargs -r timeout 10 getent ahostsv4 | awk '/STREAM/ { print $1 }'
}

# The first packet is dropped before conntrack keeps it, so its retransmission meets kube-proxy's rules again.
{
  printf '%s\n' '*mangle' ":$chain - [0:0]" "-A $chain ! -d $subnet -j RETURN" "-A $chain -o lo -j RETURN"
  echo "-A $chain -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN"
  for address in $(neighbours) $(name_servers) $(proxies) "$@"; do echo "-A $chain -d $address -j RETURN"; done
  printf '%s\n' "-A $chain -j DROP" COMMIT
} | "$iptables-restore" -w --noflush
mangle -C POSTROUTING -j $chain 2>/dev/null || mangle -A POSTROUTING -j $chain
