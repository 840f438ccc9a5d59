# Valkey from conda-forge, for tests. docker/build-test-image.sh prepares the context.
ARG BASE
FROM ${BASE}
COPY valkey /valkey
ENV PATH=/valkey/bin:/usr/bin:/bin
WORKDIR /data
EXPOSE 6379
