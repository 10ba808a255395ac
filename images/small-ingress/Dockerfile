FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends nginx && rm -rf /var/lib/apt/lists/*
# Built beside this file before the image is (see kube/images/go-program.ts).
COPY small-ingress /usr/local/bin/small-ingress
USER 10001:10001
EXPOSE 8000 8443
ENTRYPOINT ["small-ingress"]
