# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY metrics-server /metrics-server
USER 10001:10001
ENTRYPOINT ["/metrics-server"]
