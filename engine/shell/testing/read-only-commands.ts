import type { Word } from './script.ts'

/** Whether a command with these arguments changes nothing. */
type ReadOnlyRule = (args: readonly Word[]) => boolean

const always: ReadOnlyRule = () => true
const words = (text: string): readonly string[] => text.trim().split(/\s+/)

/** An argument that is not an option, and cannot become one by expansion. */
const isOperand = ({ text, head }: Word): boolean => (text ?? head) !== '' && !(text ?? head).startsWith('-')

/** Allows only these options; `name=` also allows any value. Any operand is allowed. */
const onlyOptions = (allowed: string): ReadOnlyRule => {
  const list = words(allowed)
  const isAllowed = ({ text, head }: Word): boolean =>
    (text !== undefined && list.includes(text)) || list.some(option => option.endsWith('=') && head.startsWith(option))
  return args => args.every(arg => isOperand(arg) || isAllowed(arg))
}

/** Allows none of these options, whatever an argument expands to. */
const denyOptions =
  (denied: RegExp): ReadOnlyRule =>
  args =>
    args.every(arg => isOperand(arg) || (arg.text !== undefined && !denied.test(arg.text)))

/** The first argument that is not an option must be one of these. */
const subcommand = (allowed: string): ReadOnlyRule => {
  const list = words(allowed)
  return args =>
    list.includes(args.find(isOperand)?.text ?? '') && args.every(arg => isOperand(arg) || arg.text !== undefined)
}

/** The arguments must be literally one of these lines. */
const exactly =
  (...lines: readonly string[]): ReadOnlyRule =>
  args =>
    lines.includes(args.map(arg => arg.text ?? '\0').join(' '))

/** Forbids long options, with their complete names or abbreviated, because programs accept both. */
const denyLongOptions =
  (names: string): ReadOnlyRule =>
  args =>
    args.every(({ text, head }) => {
      const given = /^--([^=]+)/.exec(text ?? head)?.[1]
      return given === undefined || !words(names).some(name => name.startsWith(given))
    })

/** Variables that change the meaning of later commands. */
export const unsafeVariables = /^(PATH|ENV|BASH_ENV|LD_\w+)$/

/** Sets only variables with known names, and none of `unsafeVariables`. */
const setsVariables: ReadOnlyRule = args =>
  args.every(({ text, head }) => {
    const [, variable = '', assigned] = /^([A-Za-z_]\w*)(=|$)/.exec(text ?? head) ?? []
    // An expansion may become any name, except after the `=`.
    return (text !== undefined || assigned === '=') && !unsafeVariables.test(variable)
  })

const literal = (args: readonly Word[]): boolean => args.every(({ text }) => text !== undefined)

/** `ip [options] object [show|list|get ...]`. */
const ipOnlyReads: ReadOnlyRule = args => {
  const options = onlyOptions('-j -json -br -brief -4 -6 -o -oneline -d -details -s -stats -p -c=never')
  const [object, verb = 'show', ...rest] = args.filter(isOperand).map(({ text }) => text ?? '\0')
  return (
    options(args) &&
    object !== undefined &&
    /^(show|list|ls|get|dev|scope|default|to)$/.test(verb) &&
    !rest.includes('exec')
  )
}

/** `date 11210000` sets the clock; only a format, and a time to print, are allowed. */
const dateOnlyReads: ReadOnlyRule = args =>
  args.every(({ head }) => /^(\+|-u$|-R$|-I|--utc$|--iso|--rfc|--date=|-r|\/)/.test(head))

/** Any PID is allowed: signal 0 only checks whether the processes exist. */
const killOnlyProbes: ReadOnlyRule = args => args[0]?.text === '-0' || (args[0]?.text === '-s' && args[1]?.text === '0')

const opensslOnlyReads: ReadOnlyRule = args =>
  subcommand('x509 crl req verify dgst asn1parse pkey version')(args) &&
  denyOptions(/^-(out|keyout|CAcreateserial|CAserial|writerand|engine|set_serial|newreq|CAkey|sigopt)/)(args)

const readers = `
  : true false test [ echo shift set return exit break continue cd pwd wait umask ulimit type cat stat ls readlink realpath basename dirname head tail cut tr wc nl fold rev tac seq expr comm
  join paste diff cmp od hexdump base64 base32 md5sum sha1sum sha224sum sha256sum sha384sum sha512sum cksum sum b2sum grep
  egrep fgrep zgrep zcat id whoami groups getent uname arch nproc uptime findmnt mountpoint df du free lsblk lscpu lsmod
  modinfo lsof ps pgrep pidof who sleep namei lsattr getfacl getcap getconf locale tty logname dpkg-query apt-cache
  systemd-detect-virt systemd-escape numfmt strings jq`

/** Commands that a probe may run. Others may be added, with the conditions under which they change nothing. */
export const readOnlyCommands: ReadonlyMap<string, ReadOnlyRule> = new Map<string, ReadOnlyRule>([
  ...words(readers).map((name): [string, ReadOnlyRule] => [name, always]),
  ...words('read unset export readonly local getopts').map((name): [string, ReadOnlyRule] => [name, setsVariables]),
  ['printf', args => !args[0]?.head.startsWith('-v')],
  ['hash', denyOptions(/^-p/)],
  ['sed', sedOnlyReads],
  ['awk', awkOnlyReads],
  ['mawk', awkOnlyReads],
  ['gawk', awkOnlyReads],
  [
    'sort',
    args =>
      denyOptions(/^-(o|S|T|[a-zA-Z]*o)/)(args) &&
      denyLongOptions('output compress-program temporary-directory buffer-size')(args),
  ],
  ['uniq', args => args.filter(isOperand).length <= 1 && denyOptions(/^$/)(args)],
  [
    'find',
    args =>
      literal(args.filter(arg => !arg.head.startsWith('/'))) &&
      denyOptions(/^-(exec|ok|delete|fprint|fls|files0)/)(args),
  ],
  ['date', dateOnlyReads],
  ['kill', killOnlyProbes],
  ['hostname', exactly('', '-f', '-s', '-d', '-A', '-i', '-I', '--fqdn', '--short')],
  ['hostnamectl', exactly('', 'status', '--static', 'hostname', '--json=short')],
  ['timedatectl', subcommand('show status')],
  ['localectl', exactly('', 'status')],
  ['loginctl', subcommand('list-users list-sessions show-user show-session user-status')],
  [
    'systemctl',
    subcommand(
      'show cat is-active is-enabled is-failed is-system-running list-units list-unit-files list-timers status get-default show-environment',
    ),
  ],
  ['systemd-analyze', subcommand('verify cat-config unit-paths')],
  ['systemd-cgls', onlyOptions('--no-pager')],
  [
    'journalctl',
    args =>
      denyOptions(/^--(vacuum|relinquish|setup|update|smart)/)(args) &&
      denyLongOptions(
        'rotate vacuum-size vacuum-time vacuum-files flush sync relinquish-var setup-keys update-catalog',
      )(args) &&
      denyLongOptions('smart-relinquish-var cursor-file')(args),
  ],
  ['udevadm', subcommand('info')],
  ['cloud-init', subcommand('status query schema')],
  [
    'dpkg',
    args =>
      onlyOptions(
        '-s -l -L -S -p -C -V --status --list --listfiles --search --audit --verify --get-selections --print-architecture --print-foreign-architectures --compare-versions',
      )(args) &&
      args[0] !== undefined &&
      !isOperand(args[0]),
  ],
  ['dpkg-divert', exactly('--list')],
  ['update-alternatives', denyOptions(/^--(install|set|remove|auto|config|all|force|altdir|admindir)/)],
  ['apt-mark', subcommand('showhold showmanual showauto showinstall')],
  ['apt-config', subcommand('dump shell')],
  ['debconf-show', always],
  ['ip', ipOnlyReads],
  ['ss', args => denyOptions(/^-[a-zA-Z0-9]*[KD]/)(args) && denyLongOptions('kill diag')(args)],
  ['nft', args => subcommand('list')(args) && denyOptions(/^-(f|-file|i)/)(args)],
  ['iptables-save', exactly('')],
  ['ipset', subcommand('list')],
  ['bridge', args => args.filter(isOperand).length <= 1 && onlyOptions('-j -d -s')(args)],
  ['ethtool', args => args.length === 1 && args.every(isOperand)],
  [
    'sysctl',
    args =>
      literal(args) && onlyOptions('-n -a -e -b --values --all')(args) && args.every(({ head }) => !head.includes('=')),
  ],
  ['mount', exactly('', '-l')],
  ['swapon', onlyOptions('-s --show --show= --noheadings --bytes --raw --summary')],
  ['blkid', args => args[0]?.text === '-p' && onlyOptions('-p -o')(args)],
  ['exportfs', exactly('', '-s', '-v')],
  ['showmount', onlyOptions('-e -a -d --no-headers')],
  ['rpcinfo', onlyOptions('-p -s')],
  [
    'modprobe',
    args =>
      denyOptions(/^-(r|-remove|a|i|f)/)(args) &&
      args.some(({ text }) => /^(-n|-D|-c|--dry-run|--show-depends|--showconfig)$/.test(text ?? '')),
  ],
  [
    'gpg',
    args =>
      args.some(({ text }) => text === '--show-keys') &&
      onlyOptions(
        '--show-keys --with-colons --with-fingerprint --batch --no-options --no-default-keyring --no-keyring --quiet --no-permission-warning --homedir --homedir=',
      )(args),
  ],
  ['openssl', opensslOnlyReads],
  ['sshd', exactly('-T', '-t')],
  ['passwd', args => args[0]?.text === '-S'],
  ['chage', args => args[0]?.text === '-l'],
  ['crontab', exactly('-l')],
  ['visudo', args => args[0]?.text === '-c'],
  ['trap', exactly('', '-')],
])

type WrappedCommand = { readonly words: readonly Word[] } | { readonly script: string } | undefined

/** Skips literal options; those in `valued` have the next argument as their value. */
function skipOptions(args: readonly Word[], valued: string, operands = 0): WrappedCommand {
  let at = 0
  for (; args[at]?.head.startsWith('-'); at++) {
    const text = args[at]?.text
    if (text === undefined) return undefined
    if (words(valued).includes(text)) at++
  }
  return { words: args.slice(at + operands) }
}

const shellScriptOf = (args: readonly Word[]): WrappedCommand => {
  const [option, script] = args
  return /^-[eux]*c$/.test(option?.text ?? '') && script?.text !== undefined ? { script: script.text } : undefined
}

/** Commands that run another one, which is checked in their place. Undefined if it cannot be determined. */
export const wrapperCommands: ReadonlyMap<string, (args: readonly Word[]) => WrappedCommand> = new Map([
  ['timeout', args => skipOptions(args, '-k -s --kill-after --signal', 1)],
  ['nice', args => skipOptions(args, '-n')],
  ['ionice', args => skipOptions(args, '-c -n')],
  ['exec', args => skipOptions(args, '')],
  ['xargs', args => withUnknownArgs(skipOptions(args, '-n -I -d -P -L'))],
  [
    'env',
    args => {
      const at = args.findIndex(({ head }) => head !== '-i' && !/^[A-Za-z_]\w*=/.test(head))
      const set = args.slice(0, Math.max(0, at)).map(({ head }) => head.split('=', 1)[0] ?? '')
      return set.some(name => unsafeVariables.test(name)) ? undefined : { words: args.slice(Math.max(0, at)) }
    },
  ],
  ['command', args => (/^-[vV]$/.test(args[0]?.text ?? '') ? { words: [] } : skipOptions(args, '-p'))],
  ['sh', shellScriptOf],
  ['dash', shellScriptOf],
  ['bash', shellScriptOf],
  ['.', args => (args[0]?.text === '/etc/os-release' ? { words: [] } : undefined)],
])

/** xargs adds unknown arguments. */
const withUnknownArgs = (inner: WrappedCommand): WrappedCommand =>
  inner && 'words' in inner ? { words: [...inner.words, { source: '...', head: '' }] } : inner

const address = String.raw`(?:[0-9]+|\$|/(?:[^/\\\n]|\\.)*/)`
const substitute = String.raw`s([/|,#:@!])(?:(?!\1)[^\\\n]|\\.)*\1(?:(?!\1)[^\\\n]|\\.)*\1[gpIi0-9]*`
const sedCommand = String.raw`(?:${address}(?:,${address})?)?\s*!?\s*(?:[pdqnNDPhHgGx=]|${substitute})`
const sedSeparator = /^[\s;{}]+/

/** Allows sed without -i, and without its commands that write a file (w) or run a program (e). */
function sedOnlyReads(args: readonly Word[]): boolean {
  const programs: string[] = []
  let scriptGiven = false
  for (let at = 0; at < args.length; at++) {
    const { text, head } = args[at] as Word
    if (text !== undefined && /^-[nErsuz]+$/.test(text)) continue
    if (text === '-e' || text === '--') {
      if (text === '-e') programs.push(args[++at]?.text ?? 'w')
      scriptGiven ||= text === '-e'
    } else if ((text ?? head).startsWith('-') || (text ?? head) === '') return false
    else if (!scriptGiven) {
      programs.push(text ?? 'w')
      scriptGiven = true
    }
  }
  return programs.length > 0 && programs.every(isHarmlessSed)
}

function isHarmlessSed(program: string): boolean {
  const command = new RegExp(`^${sedCommand}`)
  let rest = program.replace(sedSeparator, '')
  while (rest !== '') {
    const found = command.exec(rest)?.[0]
    if (!found) return false
    const next = rest.slice(found.length)
    if (next !== '' && !/^\s*[;}\n]/.test(next)) return false
    rest = next.replace(sedSeparator, '')
  }
  return true
}

/**
 * An awk string, or a regex at a position where a slash cannot be a division. Matched in one pass from the left, so
 * that a quote in a regex, or a slash in a string, is not misread.
 */
const awkLiteral = /"(?:[^"\\]|\\.)*"|(?<=(?:^|[~(,!&|{};\n])\s*)\/(?:[^/\\\n]|\\.)*\//g

/** Allows awk if its program neither runs programs, nor writes, nor loads others: no system, pipe, `>` or `@`. */
function awkOnlyReads(args: readonly Word[]): boolean {
  let at = 0
  for (; args[at]?.head.startsWith('-'); at++) {
    const { text, head } = args[at] as Word
    if (text === '-F' || text === '-v') at++
    else if (!/^-[Fv]./.test(head)) return false
  }
  const program = args[at]?.text
  if (program === undefined) return false
  const bare = program.replace(awkLiteral, ' ').replaceAll('||', ' ').replaceAll('>=', ' ')
  // A remaining slash, quote or comment could have misled the detection of literals.
  return !/[|>@/"#]|\bsystem\b|\bgetline\b/.test(bare)
}
