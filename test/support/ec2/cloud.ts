import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { EC2 } from '@aws-sdk/client-ec2'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { addressIn, operatorAddressIndex, switchAddressIndex } from '../../../engine/state/subnet.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { realClock } from '../../../providers/ec2/retry.ts'
import { type SecondUpstream, startSecondUpstream } from '../second-upstream/second-upstream.ts'
import { clientAt, credentials } from './client.ts'
import { FaultProxy } from './fault-proxy.ts'
import type { Faults } from './faults.ts'
import { Firewall } from './firewall.ts'
import { Internet, type InternetSpec } from './internet.ts'
import { LocalMachines, type MachinesSpec } from './machines.ts'
import { startMoto } from './moto.ts'

/**
 * A simulated region of EC2 on this machine: moto answers, each instance is a local host, and security groups are
 * enforced. The operator has a network namespace of its own and connects through a simulated internet, in which
 * upstream's packages and images have their real names.
 */
export interface Cloud {
  readonly machines: LocalMachines
  readonly internet: Internet
  readonly firewall: Firewall
  readonly upstream: SecondUpstream
  readonly proxy: FaultProxy
  /** Direct access to the account, without the fault proxy. */
  readonly account: EC2
  /** Access of another user. */
  readonly otherUser: EC2
  close(): Promise<void>
}

type CloudOptions = MachinesSpec &
  Pick<InternetSpec, 'sshOnly'> &
  Pick<Faults, 'refuses'> &
  Pick<Parameters<typeof startSecondUpstream>[0], 'bases'> & { readonly region?: string }

/** Seconds that moto adds to start, stop and termination of an instance. */
const moveSeconds = 5

/** Builds missing parts of the mirror. Needs root. */
export async function openCloud(spec: CloudOptions): Promise<Cloud> {
  const ends: (() => Promise<unknown>)[] = []
  /** Removes everything in reverse order, and continues after errors. */
  const close = async () => {
    const failed: unknown[] = []
    for (const end of ends.splice(0).reverse()) await end().catch(error => failed.push(error))
    if (failed.length > 0) throw failed[0]
  }
  try {
    return { ...(await parts(spec, end => ends.push(end))), close }
  } catch (error) {
    await close().catch(() => undefined)
    throw error
  }
}

async function parts(spec: CloudOptions, then: (end: () => Promise<unknown>) => void): Promise<Omit<Cloud, 'close'>> {
  const { name: lab, folder, sshOnly, bases = [], refuses = () => undefined } = spec
  await buildMirror({ cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal })
  const moto = await startMoto()
  then(() => moto.stop())
  Object.assign(process.env, credentials)
  const account = clientAt(moto.url, spec.region)
  const machines = await LocalMachines.of(spec)
  then(() => machines.remove())

  const { subnet } = machines.network
  const [gateway, ...served] = [operatorAddressIndex, switchAddressIndex, switchAddressIndex + 1].map(at =>
    addressIn(subnet, at),
  )
  const [first = '', second = ''] = served
  const upstreamFolder = join(folder, 'upstream')
  await mkdir(upstreamFolder, { recursive: true })
  const upstream = await startSecondUpstream({
    lab,
    folder: upstreamFolder,
    cacheFolder: cacheFolder(),
    addresses: [first, second],
    bases,
  })
  then(() => upstream.end())

  const internet = await Internet.open({ lab, subnet, served, sshOnly })
  then(() => internet.close())
  const others = [gateway ?? '', ...served]
  const addressOf = (host: string) => machines.network.addresses[host]
  const firewall = await Firewall.of({ lab, account, subnet, others, addressOf })
  machines.surroundings = {
    async arrived(logIn, inside) {
      await firewall.follow()
      const there = await logIn()
      await there.sh(inThisWorld(upstream))
      await there.connection.close()
      return internet.publish(inside)
    },
    left: inside => internet.withdraw(inside),
  }
  const changed = () => firewall.follow()
  const proxy = await FaultProxy.start(
    moto.url,
    { clock: realClock, moveSeconds, machines, changed, refuses },
    internet.gateway,
  )
  then(() => proxy.stop())
  return { machines, internet, firewall, upstream, proxy, account, otherUser: clientAt(proxy.url, spec.region) }
}

/** Settings that a network of AWS and an image of Canonical would have: DNS server, trusted CAs, login user. */
const inThisWorld = ({ address, ca }: SecondUpstream): string => sh`
if ! id ubuntu >/dev/null 2>&1; then
  # update-ca-certificates would take a busy host minutes.
  printf '%s\n' ${ca} | tee /usr/local/share/ca-certificates/upstream.crt >>/etc/ssl/certs/ca-certificates.crt
  useradd --create-home --shell /bin/bash ubuntu
  cp -R /home/debian/.ssh /home/ubuntu/
  chown -R ubuntu: /home/ubuntu
  echo 'ubuntu ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ubuntu
fi
printf '%s\n' ${`nameserver ${address}`} >/etc/resolv.conf`
