#!/bin/sh
# The proof starts Docker, after it has set the address and the name server. $1 the new root.
set -eu
chroot "$1" systemctl --quiet disable docker.service docker.socket containerd.service
