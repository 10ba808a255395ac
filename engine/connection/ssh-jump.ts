/** A jump host as the user wrote it; missing parts come from ssh_config or defaults. */
export interface JumpHost {
  readonly user?: string
  readonly address: string
  readonly port?: number
  readonly identityFiles?: readonly string[]
}

/**
 * Parses `user@bastion:22`, `[2001:db8::1]:22` or `ssh://user@bastion:22`; undefined for anything else. The last `@`
 * separates the user, because LDAP or AD login names may contain one: `ann@corp.example@bastion`.
 */
export function readJump(text: string): JumpHost | undefined {
  const plain = text.replace(/^ssh:\/\//i, '').replace(/\/$/, '')
  const [, user, bracketed, name, port] =
    plain.match(/^(?:([^\s\p{Cc}-][^\s\p{Cc}]*)@)?(?:\[([^\]\s]+)\]|([^:@\s[\]/]+))(?::(\d{1,5})?)?$/u) ?? []
  const address = bracketed ?? name
  if (address === undefined || /^-|\p{Cc}/u.test(address) || Number(port ?? 1) > 65535 || Number(port) === 0)
    return undefined
  return { address, ...(user === undefined ? {} : { user }), ...(port === undefined ? {} : { port: Number(port) }) }
}

/** A ProxyCommand that does nothing but connect through another host. */
export interface ProxyCommand {
  /** As for ProxyJump: `user@gateway:2222`. */
  readonly jump: string
  /** Key files for the jump host. */
  readonly keys: readonly string[]
  /** Port of the target host, if the command has a number in place of `%p`. */
  readonly port?: number
}

const keywords: Readonly<Record<string, string>> = { l: 'user', p: 'port', i: 'identityfile', W: 'forward' }

/** Options that do not change the destination. Host keys are verified regardless of these options. */
const irrelevant =
  /^(stricthostkeychecking|userknownhostsfile|checkhostip|identitiesonly|batchmode|loglevel|compression|tcpkeepalive|preferredauthentications|(control|connect|serveralive|forward)\w+|\w+authentication)$/

/**
 * Reads the forms that were used before ssh had ProxyJump: `ssh -i KEY -W %h:%p gateway` and `ssh gateway nc %h %p`.
 * Undefined if the command does anything else.
 */
export function readProxyCommand(command: readonly string[]): ProxyCommand | undefined {
  const words = command.filter((word, at) => word !== (at === 0 ? 'exec' : '2>/dev/null'))
  if (words.some(word => /[$`;|&<>]/.test(word)) || !/^(\/\S+\/)?ssh$/.test(words.shift() ?? '')) return undefined
  const before = shiftOptions(words)
  const hop = readJump(words.shift() ?? '')
  const after = shiftOptions(words)
  if (!before || !after || !hop) return undefined
  const all = (name: string) => [...before, ...after].flatMap(([keyword, value]) => (keyword === name ? value : []))
  const [, target] =
    words.length === 0
      ? (/^\[?%h\]?:(%p|\d+)$/.exec(all('forward').join()) ?? [])
      : (/^(?:exec )?(?:\/\S+\/)?(?:nc|ncat|netcat)(?: -[qw] ?\d+\w*)* %h (%p|\d+)$/.exec(words.join(' ')) ?? [])
  // As in ssh, the first value counts.
  const first = (name: 'user' | 'port') =>
    before.find(([keyword]) => keyword === name)?.[1] ?? hop[name] ?? all(name)[0]
  const [user, port] = [first('user'), first('port')]
  const jump = `${user ? `${user}@` : ''}${hop.address.includes(':') ? `[${hop.address}]` : hop.address}${port ? `:${port}` : ''}`
  if (target === undefined || !readJump(jump)) return undefined
  return { jump, keys: all('identityfile'), ...(target !== '%p' && { port: Number(target) }) }
}

/** Takes ssh's options off the front of `words`, as keywords and values. Undefined if one is not supported. */
function shiftOptions(words: string[]): readonly (readonly [string, string])[] | undefined {
  const options: [string, string][] = []
  while (words[0]?.startsWith('-')) {
    const [matched, letter, joined] = /^-[46AaCNqTvXxY]*(?:([lpiWoe])(.*))?$/.exec(words.shift() ?? '') ?? []
    if (!matched) return undefined
    if (!letter) continue
    const argument = joined || (words.shift() ?? '')
    if (letter === 'e') continue
    const [, name = '', value = ''] =
      /^(\w+)[\s=]+(.*)$/.exec(letter === 'o' ? argument : `${keywords[letter]}=${argument}`) ?? []
    const keyword = name.toLowerCase()
    if (Object.values(keywords).includes(keyword)) options.push([keyword, value])
    else if (!irrelevant.test(keyword) && !(keyword.startsWith('proxy') && value === 'none')) return undefined
  }
  return options
}
