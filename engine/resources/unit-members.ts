/**
 * Whether a unit of a user's role really runs. A unit may only group others, as postfix.service and postgresql.service
 * do, and stays active when they have failed. And a simple service counts as started before its program has run.
 */
import { raw, sh } from '../shell/sh.ts'

/** A service that a grouping unit starts, and that is meant to keep running. */
export type Member = { readonly id: string; readonly isDown: boolean }

export type Properties = Readonly<Record<string, string>>

/** Parses the output of `systemctl show`. */
export const readBlocks = (output: string): readonly Properties[] =>
  output
    .split(/\n\n+/)
    .map(block =>
      Object.fromEntries(
        block.split('\n').map(line => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]),
      ),
    )

const properties =
  'Id,Names,Type,Wants,Requires,ConsistsOf,LoadState,ActiveState,SubState,RemainAfterExit,ConditionResult,ConditionTimestampMonotonic'

/** Shows the units, and then the services that they start. */
export const membersScript = (units: readonly string[]): string => sh`
groups=$(systemctl show ${`--property=${properties}`} -- ${units}) || exit; printf '%s\n\n' "$groups"
set -f; set --
for name in $(printf '%s\n' "$groups" | sed -nE 's/^(Wants|Requires)=//p' | sed 's/"//g; s/\\\\/\\/g'); do
  case $name in (*.service) set -- "$@" "$name" ;; esac
done
set +f; [ $# = 0 ] || systemctl show ${`--property=${properties}`} -- "$@" || exit`

/** systemctl quotes a name that has a backslash. */
const namesIn = (list = ''): readonly string[] => list.replaceAll('"', '').replaceAll('\\\\', '\\').split(' ')

/** A target groups what it wants. A service without a process groups those of them that are `PartOf` it. */
export function readMembers(output: string, unit: string): readonly Member[] {
  const blocks = readBlocks(output)
  const find = (name: string) => blocks.find(({ Id, Names }) => Id === name || namesIn(Names).includes(name))
  const { Wants, Requires, ConsistsOf, Type } = find(unit) ?? {}
  const isPart = (name: string) =>
    unit.endsWith('.target') || (Type === 'oneshot' && namesIn(ConsistsOf).includes(name))
  return [...new Set([...namesIn(Wants), ...namesIn(Requires)])]
    .filter(name => name.endsWith('.service') && isPart(name))
    .flatMap(id => {
      const member = find(id)
      return member && shouldRun(member) ? { id, isDown: isDown(member) } : []
    })
}

function shouldRun({
  LoadState,
  Type,
  RemainAfterExit,
  ConditionResult,
  ConditionTimestampMonotonic,
}: Properties): boolean {
  const isSkipped = ConditionResult === 'no' && ConditionTimestampMonotonic !== '0'
  return LoadState === 'loaded' && !isSkipped && (Type !== 'oneshot' || RemainAfterExit === 'yes')
}

const isDown = ({ ActiveState, SubState }: Properties): boolean =>
  ActiveState === 'failed' || ActiveState === 'inactive' || SubState === 'auto-restart'

/** Most programs have read their configuration and opened their ports by then. */
const watchSeconds = 3

/** Prints the end of a unit's log. `systemctl status` leaves out all that precedes an automatic restart. */
export const logScript = (unit: string): string =>
  sh`{ journalctl --sync; journalctl --no-pager --quiet --no-hostname --lines=13 --unit ${unit}; } >&2 || :`

/** Runs after `unit` was started: waits for its members, and fails if one of them all dies at once. */
export function watchStartScript(unit: string, members: readonly string[]): string {
  const units = [unit, ...members]
  const checkUnit = (name: string): string =>
    sh`case $(systemctl show --property=ActiveState,SubState,NRestarts -- ${name}) in (*=failed*|*=auto-restart*|*NRestarts=[1-9]*)
  ${raw(logScript(name))}
  echo ${`${name} has failed just after its start: see journalctl -u ${name}`} >&2; exit 1 ;;
esac`
  // A service that reports its readiness is watched too: smbd does so before it opens its ports.
  return sh`${raw(members.length > 0 ? sh`systemctl start -- ${members} || :` : '')}
case $(systemctl show --property=Type --value -- ${units}) in
  (*simple*|*exec*|*idle*|*forking*|*notify*|*dbus*) sleep ${watchSeconds} ;;
esac
${raw(units.map(checkUnit).join('\n'))}`
}
