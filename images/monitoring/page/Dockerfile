# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY monitoring-page /monitoring-page
USER 10001:10001
ENTRYPOINT ["/monitoring-page"]
