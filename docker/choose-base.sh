#!/usr/bin/env bash
# Prints the base image to use: Debian's, or NAME from debian-image.sh if Debian's cannot be pulled.
# Usage: choose-base.sh NAME [PACKAGE,PACKAGE...]
set -euo pipefail

base=debian:bookworm-slim
if ! docker image inspect "$base" >/dev/null 2>&1 && ! timeout 90 docker pull -q "$base" >/dev/null 2>&1; then
  base=$1
  "$(dirname "$0")/debian-image.sh" "$@" >&2
fi
echo "$base"
