# Compiles a package of the Go module in the build context. /out is the build context of the image.
FROM golang:1.27-alpine AS build
COPY . /src
ARG PACKAGE
ARG PROGRAM
# The number of compilers that fit into the builder's memory.
ARG GOMAXPROCS
WORKDIR /src
ENV CGO_ENABLED=0 GOTOOLCHAIN=auto GOWORK=off GOCACHE=/cache/build GOMODCACHE=/cache/modules
RUN --mount=type=cache,id=andamio-go,target=/cache \
  go build -o "/out/$PROGRAM" -tags=netgo,osusergo -gcflags=all=-dwarf=false \
  -trimpath -buildvcs=false -ldflags='-s -w -buildid=' -mod=readonly "$PACKAGE"
