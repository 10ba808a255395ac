# Flux's own program, built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY kustomize-controller /kustomize-controller
USER 10001:10001
ENTRYPOINT ["/kustomize-controller"]
