#!/usr/bin/env bash
# Builds the program in test/clients/amqp-management/rabbit-hole, which uses the client library of Terraform's provider for RabbitMQ, into .cache/rabbit-hole.
set -euo pipefail

cd "$(dirname "$0")/../../test/clients/amqp-management/rabbit-hole"
command -v go >/dev/null || ../../../../tools/install/apt-install.sh "Go 1.21 or newer" golang-go ca-certificates
GOFLAGS=-mod=readonly go build -buildvcs=false -o ../../../../.cache/rabbit-hole/program .
