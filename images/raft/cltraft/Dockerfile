# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM debian:13-slim
# BusyBox's nslookup does not use the search domains for a name with a dot, such as raft-0.raft.
RUN apt-get update && apt-get install -y --no-install-recommends bind9-dnsutils netcat-openbsd && rm -rf /var/lib/apt/lists/*
COPY cltraft /usr/local/bin/cliente
USER 10001:10001
