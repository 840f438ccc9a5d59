# Azurite from its npm package, for tests. docker/build-test-image.sh prepares the context.
ARG BASE=debian:bookworm-slim
FROM ${BASE}
COPY node /usr/local/bin/node
COPY node_modules /azurite/node_modules
ENV PATH=/azurite/node_modules/.bin:/usr/local/bin:/usr/bin:/bin
WORKDIR /data
EXPOSE 10000
