FROM debian:13-slim
RUN apt-get update \
  && apt-get install -y --no-install-recommends e2fsprogs rabbitmq-server \
  && rm -rf /var/lib/apt/lists/* \
  && rabbitmq-plugins enable --offline rabbitmq_management rabbitmq_prometheus
COPY rabbitmq.conf /etc/rabbitmq/
COPY start.sh /usr/local/bin/
# The queues belong to the node of this name, so it must not change with the pod's.
ENV RABBITMQ_NODENAME=rabbit@localhost \
  RABBITMQ_MNESIA_BASE=/data \
  RABBITMQ_LOGS=- \
  # One node needs no others: its ports for them are only open inside the pod.
  ERL_EPMD_ADDRESS=127.0.0.1 \
  # One thread for Erlang's processes, which sleeps when there is nothing to do: an idle broker leaves the lab alone.
  RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="-kernel inet_dist_use_interface {127,0,0,1} +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none" \
  # Has the cookie by which rabbitmqctl proves itself to the server.
  HOME=/tmp
USER 10001:10001
EXPOSE 5672 15672 15692
CMD ["start.sh"]
