# PostgreSQL from Debian's package, for tests. docker/build-test-image.sh builds it.
# Like the published image, its first start sets the password of the user postgres to POSTGRES_PASSWORD.
ARG BASE
FROM ${BASE}
RUN install -d -o postgres -m 700 /data
USER postgres
ENV PATH=/usr/lib/postgresql/15/bin:/usr/bin:/bin PGDATA=/data
EXPOSE 5432
CMD ["bash", "-ec", "if [ ! -f /data/PG_VERSION ]; then initdb --pwfile=<(echo \"$POSTGRES_PASSWORD\"); echo 'host all all all scram-sha-256' >>/data/pg_hba.conf; fi; exec postgres -h '*'"]
