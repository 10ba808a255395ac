# Dumps a MariaDB database to a file, and restores it. Needs MARIA_DB_HOST, MARIA_DB_USER and MARIA_DB_PASSWORD.
FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends mariadb-client \
 && rm -rf /var/lib/apt/lists/*
COPY --chmod=755 database.sh backup.sh restore.sh rollback.sh /usr/local/bin/
USER 10001:10001
CMD ["backup.sh"]
