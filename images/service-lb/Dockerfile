# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY service-lb /service-lb
ENTRYPOINT ["/service-lb"]
