# conda-forge's OpenSearch.
FROM mambaorg/micromamba:2 AS program
USER root
RUN micromamba create --yes --prefix /package --override-channels --channel conda-forge --no-deps opensearch==3.5.0 \
 && mv /package/libexec/opensearch /opensearch
# Half of its size are modules that the lab does not need: places of IP addresses, gRPC, Dashboards. OpenSearch needs the agent's
# interface, but not the agent itself: it confines plugins, and there are none.
RUN cd /opensearch \
 && rm -r modules/ingest-geoip modules/transport-grpc modules/opensearch-dashboards modules/test-delayed-aggs \
 && mv agent/opensearch-agent-bootstrap-*.jar lib/ && rm -r agent config/* && mkdir plugins

FROM debian:13-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends curl openjdk-25-jre-headless \
 && rm -rf /var/lib/apt/lists/*
COPY --from=program /opensearch /opensearch
WORKDIR /opensearch
# An empty store for secrets, which OpenSearch would otherwise create at its start. The pods' files are read-only.
RUN JAVA_HOME=/usr bin/opensearch-keystore create && chmod a+r config/opensearch.keystore
COPY java.options ./
COPY log4j2.properties config/
USER 10001:10001
EXPOSE 9200 9300
ENTRYPOINT ["java", "@java.options", "org.opensearch.bootstrap.OpenSearch"]
