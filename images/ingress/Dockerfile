# conda-forge's Traefik, for labs that do not pull the official image (kube/versions.ts).
FROM mambaorg/micromamba:2 AS program
USER root
RUN micromamba create --yes --prefix /package --override-channels --channel conda-forge --no-deps traefik==3.7.1
RUN apt-get update && apt-get install -y --no-install-recommends binutils && strip -o /traefik /package/bin/traefik

FROM debian:13-slim
COPY --from=program /traefik /usr/local/bin/traefik
USER 10001:10001
EXPOSE 8000 8443
ENTRYPOINT ["traefik"]
