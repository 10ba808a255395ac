# conda-forge's Helm.
FROM mambaorg/micromamba:2 AS program
USER root
RUN micromamba create --yes --prefix /package --override-channels --channel conda-forge --no-deps kubernetes-helm==4.2.0
RUN apt-get update && apt-get install -y --no-install-recommends binutils && strip -o /helm /package/bin/helm

FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends busybox gettext-base && rm -rf /var/lib/apt/lists/*
COPY --from=program /helm /usr/local/bin/helm
COPY serve-charts /usr/local/bin/
COPY charts /charts
# Helm keeps its repositories and downloads in a volume of the pod. Without --namespace, it works in `dev`.
ENV HOME=/home/helm HELM_NAMESPACE=dev
WORKDIR /home/helm
USER 10001:10001
EXPOSE 8080
# As the first process, httpd ignores SIGTERM.
STOPSIGNAL SIGKILL
ENTRYPOINT ["sh", "/usr/local/bin/serve-charts"]
