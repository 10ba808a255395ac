# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY kube-state-metrics /kube-state-metrics
USER 10001:10001
ENTRYPOINT ["/kube-state-metrics"]
