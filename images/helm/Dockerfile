# Helm as conda-forge builds it, for x86-64. A package is a zip file with an archive of the program in it.
FROM debian:13-slim AS program
ARG PACKAGE=kubernetes-helm-4.2.0-h519d9b9_0
ARG SHA256=3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b
RUN apt-get update && apt-get install -y --no-install-recommends binutils ca-certificates curl unzip zstd
RUN curl -fsSLo package.zip https://conda.anaconda.org/conda-forge/linux-64/$PACKAGE.conda \
 && echo "$SHA256  package.zip" | sha256sum --check \
 && unzip -p package.zip pkg-$PACKAGE.tar.zst | tar --zstd -x bin/helm \
 && strip -o /helm bin/helm

FROM debian:13-slim
COPY --from=program /helm /usr/local/bin/helm
# Built beside this file before the image is (see kube/images/go-program.ts).
COPY charts-server /usr/local/bin/charts-server
COPY charts /charts
# Helm keeps its repositories and downloads in a volume of the pod. Without --namespace, it works in `dev`.
ENV HOME=/home/helm HELM_NAMESPACE=dev
WORKDIR /home/helm
USER 10001:10001
EXPOSE 8080
ENTRYPOINT ["charts-server"]
