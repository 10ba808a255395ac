# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY policies /policies
ENTRYPOINT ["/policies"]
