#!/bin/bash
# Runs a client of MariaDB with the address and the account in the pod's environment: database.sh mariadb wordpress
# The password is passed through a pipe, because other processes can see arguments.
set -eu
client=$1
shift
exec "$client" --defaults-extra-file=<(printf '[client]\npassword="%s"\n' "$MARIA_DB_PASSWORD") \
  --host="${MARIA_DB_HOST%:*}" --port="${MARIA_DB_HOST##*:}" --user="$MARIA_DB_USER" "$@"
