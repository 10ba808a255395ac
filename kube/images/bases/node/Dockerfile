# conda-forge's Node.js and npm, used as in the official image.
ARG BASE
FROM ${BASE}
ARG NODE_VERSION
RUN groupadd --gid 1000 node && useradd --uid 1000 --gid node --shell /bin/bash --create-home node
ENV NODE_VERSION=${NODE_VERSION}
COPY local /usr/local
RUN cd /usr/local \
  && mv lib/nodejs/lib/node_modules lib/ \
  && echo prefix=/usr/local >lib/node_modules/npm/npmrc \
  && ln -s ../lib/nodejs/include/node include/node \
  && cd bin \
  && ln -s ../lib/nodejs/bin/node node \
  && ln -s node nodejs \
  && ln -s ../lib/node_modules/npm/bin/npm-cli.js npm \
  && ln -s ../lib/node_modules/npm/bin/npx-cli.js npx \
  && chmod 755 docker-entrypoint.sh npm npx
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["node"]
