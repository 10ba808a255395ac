# MetalLB's own program, built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY speaker /speaker
ENTRYPOINT ["/speaker"]
