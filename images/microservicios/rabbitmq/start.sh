#!/bin/sh
set -eu
# RabbitMQ never syncs a stream: it relies on copies on other nodes, and this one has none. The file system does it instead.
streams=$RABBITMQ_MNESIA_BASE/$RABBITMQ_NODENAME/stream
mkdir -p "$streams"
chattr -R +S "$streams" || echo "This volume cannot sync every write: a power failure may lose the newest notes of the book." >&2
# Debian's own start script insists on the user rabbitmq.
exec /usr/lib/rabbitmq/bin/rabbitmq-server
