import { fitsInArgument, quote } from './quote.ts'
import { raw, sh } from './sh.ts'

/**
 * Shell text by which root runs `script` as `user`, under `set -eu`: with that user's groups, and in that user's home
 * if it exists. Input and exported variables are passed on. Unlike su and sudo, setpriv opens no PAM session and logs
 * nothing, so probes can use it. The script gets the user's own runtime folder and bus if they exist, and never
 * those of root's session. Exits 1 if there is no such user.
 */
export const asUser = (user: string, script: string): string => sh`(
account=$(getent passwd ${user}) || { echo ${`There is no user ${user}.`} >&2; exit 1; }
IFS=: read -r USER _ andamio_uid andamio_gid _ HOME _ <<END
$account
END
export USER HOME LOGNAME="$USER"
unset XDG_RUNTIME_DIR DBUS_SESSION_BUS_ADDRESS XDG_SESSION_ID XDG_SESSION_CLASS XDG_SESSION_TYPE
[ ! -d "/run/user/$andamio_uid" ] || export XDG_RUNTIME_DIR="/run/user/$andamio_uid"
[ ! -S "/run/user/$andamio_uid/bus" ] || export DBUS_SESSION_BUS_ADDRESS="unix:path=$XDG_RUNTIME_DIR/bus"
cd "$HOME" 2>/dev/null || cd /
exec setpriv --reuid "$andamio_uid" --regid "$andamio_gid" --init-groups sh -euc ${raw(scriptArgument(script))}
)`

/** What follows `sh -c` up to the end of the line. A long script is read from a here-document, which leaves stdin free. */
const scriptArgument = (script: string): string =>
  fitsInArgument(script)
    ? quote(script)
    : `'eval "exec 8<&-; $(cat <&8)"' 8<<'ANDAMIO_SCRIPT'\n${script}\nANDAMIO_SCRIPT`
