#!/usr/bin/env bash
# tools/install/conda.sh NAME PACKAGE...: installs the packages from conda-forge into
# ${ROBUST_CACHE:-~/.cache/robustmq}/NAME. Does nothing if they are already there.
set -euo pipefail

prefix=${ROBUST_CACHE:-$HOME/.cache/robustmq}/${1:?name the folder}
shift
[ "$(cat "$prefix/.installed" 2>/dev/null)" != "$*" ] || exit 0

if ! command -v micromamba >/dev/null; then
  echo "This needs micromamba on the PATH, to install these packages from conda-forge: $*" >&2
  exit 1
fi
rm -rf "$prefix"
micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@"
echo "$*" >"$prefix/.installed"
