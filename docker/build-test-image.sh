#!/usr/bin/env bash
# Builds robustmq/azurite:dev or robustmq/postgres:dev, for a Docker engine that cannot pull the published image.
# Usage: build-test-image.sh azurite|postgres. It needs root, and about two minutes the first time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

name=$1
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
cp "$here/$name.Dockerfile" "$context/Dockerfile"
if [ "$name" = azurite ]; then
  "$here/debian-image.sh" robustmq/debian:dev
  "$here/../tools/install/azurite.sh"
  cp -a "${ROBUST_CACHE:-$HOME/.cache/robustmq}/azurite/node_modules" "$context/"
  cp "$here/../node_modules/node/bin/node" "$context/"
else
  "$here/debian-image.sh" robustmq/debian-postgres:dev postgresql-15
fi
# every engine has the classic builder, but not buildx
DOCKER_BUILDKIT=0 docker build -q -t "robustmq/$name:dev" "$context"
