# images/ingress with the makers' Traefik, which is put beside this file before the build (see ../released.ts).
FROM debian:13-slim
ARG VERSION
LABEL org.opencontainers.image.version=$VERSION
COPY traefik /usr/local/bin/traefik
USER 10001:10001
EXPOSE 8000 8443
ENTRYPOINT ["traefik"]
