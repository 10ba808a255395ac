# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY volumes /volumes
USER 10001:10001
ENTRYPOINT ["/volumes"]
