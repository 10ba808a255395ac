FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends postgresql-common \
 && echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
 && apt-get install -y --no-install-recommends postgresql-15 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --no-create-home student
ENV PATH=/usr/lib/postgresql/15/bin:$PATH PGDATA=/data/database
USER 10001:10001
STOPSIGNAL SIGINT
# Frequent checkpoints rewrite the tables and recycle the log, which is what breaks a copy of several moments.
CMD ["sh", "-ec", "[ -e $PGDATA ] || { rm -rf /data/new; initdb --locale C --auth trust /data/new; echo 'host all all all trust' >>/data/new/pg_hba.conf; mv /data/new $PGDATA; }; rm -f $PGDATA/postmaster.pid; exec postgres -h 0.0.0.0 -k /tmp -c checkpoint_timeout=30s -c max_wal_size=32MB -c min_wal_size=32MB"]
