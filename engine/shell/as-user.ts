import { sh } from './sh.ts'

/**
 * Shell text by which root runs `script` as `user`, under `set -eu`: with that user's groups, and in that user's home
 * if it exists. Input and exported variables are passed on. Unlike su and sudo, setpriv opens no PAM session and logs
 * nothing, so probes can use it. Exits 1 if there is no such user.
 */
export const asUser = (user: string, script: string): string => sh`(
account=$(getent passwd ${user}) || { echo ${`There is no user ${user}.`} >&2; exit 1; }
IFS=: read -r USER _ andamio_uid andamio_gid _ HOME _ <<END
$account
END
export USER HOME LOGNAME="$USER"
cd "$HOME" 2>/dev/null || cd /
exec setpriv --reuid "$andamio_uid" --regid "$andamio_gid" --init-groups sh -euc ${script}
)`
