# A small root file system with Node and a shell. The files in /out are added to the build context of the image.
FROM node:26-trixie-slim AS build
COPY gather.sh /
RUN sh /gather.sh /out/node

# For builders that cannot mount a folder at /out.
FROM scratch
COPY --from=build /out /
