# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY srvraft /usr/local/bin/srvraft
ENV PATH=/usr/local/bin
USER 10001:10001
EXPOSE 6000
