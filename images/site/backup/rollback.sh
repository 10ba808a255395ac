#!/bin/bash
# Replaces the tables in use by those of the newest backup. A backup that cannot be restored changes nothing.
set -euo pipefail
restore.sh
database.sh mariadb-dump restored | database.sh mariadb wordpress
echo "The site has the entries of this backup again"
