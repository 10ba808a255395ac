FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends git && rm -rf /var/lib/apt/lists/* \
 && git config --system init.defaultBranch main \
 && git config --system user.name lab && git config --system user.email lab@localhost
COPY new-repository /usr/local/bin/
# Built beside this file before the image is (see kube/images/go-program.ts).
COPY git-server /usr/local/bin/git-server
ENV HOME=/tmp
USER 10001:10001
EXPOSE 8080
CMD ["sh", "-c", "new-repository lab /first-commit && exec git-server"]
