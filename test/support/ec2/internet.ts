import { createHash } from 'node:crypto'
import { sh } from '../../../engine/shell/sh.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { linkName } from '../../../providers/local/names.ts'

/**
 * Addresses for the operator and the instances, from the network for benchmarks (RFC 2544), which is never routed.
 * Networks for documentation will not do, because some machines reach real servers there. Each lab uses another part,
 * so that tests can run at the same time.
 */
function addressesOf(lab: string) {
  const part = createHash('sha256').update(lab).digest()[0]
  return { operator: `198.18.${part}.7`, gateway: `198.18.${part}.1`, instances: `198.19.${part}` }
}
export const simulatedInternet = '198.18.0.0/15'
const instanceNumbers = { first: 10, last: 250 }

export interface InternetSpec {
  readonly lab: string
  /** Network of the instances. */
  readonly subnet: string
  /** Addresses in it that count as public: those of package servers. */
  readonly served: readonly string[]
  /** The operator reaches only `served` and port 22 of the instances, as behind a strict firewall. */
  readonly sshOnly?: boolean | undefined
}

/**
 * A simulated internet between an operator and the instances: the operator has a network namespace, and reaches an
 * instance only at its current public address. All names contain the lab's name.
 */
export class Internet {
  /** Source address of the operator's connections. */
  operator: string
  /** Address at which the operator reaches services on this machine. */
  readonly gateway: string
  /** Prefix of a command that runs on the operator's machine. */
  readonly asOperator: readonly string[]
  readonly #names: ReturnType<typeof namesOf>
  #next = instanceNumbers.first
  readonly #instances: string
  readonly #published = new Map<string, string>()
  /** Serializes changes of the rules. */
  #turn: Promise<unknown> = Promise.resolve()

  private constructor(lab: string) {
    const names = namesOf(lab)
    this.#names = names
    this.operator = names.operator
    this.gateway = names.gateway
    this.#instances = names.instances
    this.asOperator = ['nsenter', `--net=/run/netns/${names.namespace}`, '--']
  }

  static async open(spec: InternetSpec): Promise<Internet> {
    await runLocalScript('creating the simulated internet', makeScript(spec))
    return new Internet(spec.lab)
  }

  /** Gives a host a new public address, as AWS does at each start. */
  async publish(inside: string): Promise<string> {
    if (this.#next > instanceNumbers.last) throw new Error('no address is left')
    const outside = `${this.#instances}.${this.#next++}`
    this.#published.set(inside, outside)
    await this.#show()
    return outside
  }

  /** Gives the operator another address, as in another Wi-Fi network. */
  async moveOperator(): Promise<void> {
    const { namespace } = this.#names
    this.operator = this.operator.replace(/\d+$/, last => String(Number(last) + 1))
    const script = sh`
ip -n ${namespace} -4 addr flush dev card
ip -n ${namespace} addr add ${`${this.operator}/24`} dev card
ip -n ${namespace} route replace default via ${this.gateway}`
    await runLocalScript('moving the operator', script)
  }

  async withdraw(inside: string): Promise<void> {
    if (this.#published.delete(inside)) await this.#show()
  }

  /** Returns whether the operator reaches a port: an open port without a listener refuses at once. */
  async reaches(address: string, port: number): Promise<boolean> {
    const knock = `${this.asOperator.join(' ')} timeout 4 bash -c 'exec 3<>/dev/tcp/${address}/${port}'`
    return (await runLocalScript('knocking', `${knock} 2>/dev/null && echo yes || echo no`)).trim() === 'yes'
  }

  async close(): Promise<void> {
    await this.#turn.catch(() => undefined)
    await runLocalScript('removing the simulated internet', removeScript(this.#names))
  }

  #show(): Promise<unknown> {
    const pairs = [...this.#published].map(([inside, outside]) => `${outside} : ${inside}`)
    const add = pairs.length > 0 ? `\nadd element ip ${this.#names.table} public { ${pairs.join(', ')} }` : ''
    const script = sh`nft ${`flush map ip ${this.#names.table} public${add}`}`
    this.#turn = this.#turn.then(() => runLocalScript('changing public addresses', script))
    return this.#turn
  }
}

const namesOf = (lab: string) => ({
  ...addressesOf(lab),
  namespace: `andamio-${lab}-operator`,
  link: linkName('am-', `${lab}-internet`),
  table: `andamio_${lab.replaceAll('-', '_')}_internet`,
})

const makeScript = ({ lab, subnet, served, sshOnly }: InternetSpec): string => {
  const { namespace, link, table, operator, gateway, instances } = namesOf(lab)
  const rules = `table ip ${table} {
  map public { type ipv4_addr : ipv4_addr; }
  chain arrive {
    type nat hook prerouting priority dstnat; policy accept;
    iifname "${link}" dnat to ip daddr map @public
  }
  chain leave {
    type nat hook postrouting priority srcnat; policy accept;
    iifname "${link}" ip daddr != ${subnet} masquerade
  }
  chain pass {
    type filter hook forward priority filter - 1; policy accept;
    iifname "${link}" ct status dnat ${sshOnly ? 'tcp dport 22' : ''} accept
    ${served.map(at => `iifname "${link}" ip daddr ${at} accept`).join('\n    ')}
    iifname "${link}" ${sshOnly ? '' : `ip daddr { ${subnet}, ${instances}.0/24 }`} drop
  }
}`
  return sh`
ip netns add ${namespace}
ip link add ${link} type veth peer name card netns ${namespace}
ip addr add ${`${gateway}/24`} dev ${link}
ip link set ${link} up
ip -n ${namespace} link set lo up
ip -n ${namespace} addr add ${`${operator}/24`} dev card
ip -n ${namespace} link set card up
ip -n ${namespace} route add default via ${gateway}
nft ${rules}
`
}

const removeScript = ({ namespace, link, table }: ReturnType<typeof namesOf>): string => sh`
nft delete table ip ${table} 2>/dev/null || :
ip link delete ${link} 2>/dev/null || :
if [ -e ${`/run/netns/${namespace}`} ]; then ip netns delete ${namespace}; fi
`
