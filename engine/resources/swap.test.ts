import { expect, test } from 'vitest'
import { swapOff } from './swap.ts'
import { probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()

/**
 * Units, and the relevant lines of their programs, from Debian's zram-tools 0.3.3.1, dphys-swapfile 20100506 and
 * open-iscsi 2.1.8.
 */
const packages = `
mkdir -p /etc/systemd/system/multi-user.target.wants /usr/local/sbin
unit() { cat >/usr/lib/systemd/system/$1; ln -sf /usr/lib/systemd/system/$1 /etc/systemd/system/multi-user.target.wants/$1; }
unit zramswap.service <<'END'
[Service]
EnvironmentFile=-/etc/default/zramswap
ExecStart=/usr/local/sbin/zramswap start
ExecStop=/usr/local/sbin/zramswap stop
END
printf '#!/bin/bash\\n    swapon -p "\${PRIORITY}" "\${SWAP_DEV}" || elog "enabling swap device"\\n' >/usr/local/sbin/zramswap
unit dphys-swapfile.service <<'END'
[Service]
ExecStart=/sbin/dphys-swapfile setup
ExecStart=/sbin/dphys-swapfile swapon
ExecStop=/sbin/dphys-swapfile swapoff
END
unit open-iscsi.service <<'END'
[Service]
ExecStart=/usr/local/sbin/activate-storage.sh
END
printf 'if ! [ -d /run/systemd/system ] ; then\\n  swapon -a -e >/dev/null 2>&1 || true\\nfi\\n' >/usr/local/sbin/activate-storage.sh
unit other.service <<'END'
[Service]
ExecStartPre=/sbin/swapoff -a
ExecStart=/usr/local/sbin/other
END
printf '#!/bin/sh\\n# does not call swapon\\n' >/usr/local/sbin/other`

/** Prints its arguments, and changes the links as the real one does. */
const systemctl = `cat >/usr/local/bin/systemctl <<'END'
#!/bin/sh
echo "$*" >>/srv/called
case $1 in
  (disable) shift 2; for unit; do rm "/etc/systemd/system/multi-user.target.wants/$unit"; done ;;
  (mask) ln -s /dev/null "/etc/systemd/system/$2" ;;
esac
END
printf '#!/bin/sh\\n' >/usr/local/bin/swapoff; chmod 0755 /usr/local/bin/systemctl /usr/local/bin/swapoff`

test('services that enable swap at boot are found by the command that they call, and disabled', async () => {
  await root().sh(packages)
  await root().sh(systemctl)
  const wish = swapOff()
  const is = await probeState(root(), wish)
  expect(is).toMatchObject({ state: { atBoot: true, services: ['dphys-swapfile.service', 'zramswap.service'] } })
  await wish.apply(root().writer, is)
  expect(await root().sh('cat /srv/called')).toBe(
    'disable -- dphys-swapfile.service zramswap.service\nmask swap.target',
  )
  expect(wish.diff(await probeState(root(), wish), { change: () => false })).toEqual([])
})
