# The program is built beside this file before the image is (see kube/images/go-program.ts).
FROM scratch
COPY search-page /search-page
USER 10001:10001
ENTRYPOINT ["/search-page"]
