# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY cltraft /usr/local/bin/cliente
ENV PATH=/usr/local/bin
USER 10001:10001
