# Authorities for repositories on the internet.
FROM debian:13-slim AS certificates
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates

FROM scratch
COPY --from=certificates /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# Flux's own program, built beside this file before the image is (see kube/images/go-program.ts).
COPY source-controller /source-controller
USER 10001:10001
ENTRYPOINT ["/source-controller"]
