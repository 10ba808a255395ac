# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY node-exporter /node-exporter
USER 10001:10001
ENTRYPOINT ["/node-exporter"]
