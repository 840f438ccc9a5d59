#!/usr/bin/env bash
# Installs Helm, kubectl, a Kubernetes control plane and etcd from conda-forge into
# ${ROBUST_CACHE:-~/.cache/robustmq}/kubernetes. Does nothing if they are already there.
set -euo pipefail

prefix=${ROBUST_CACHE:-$HOME/.cache/robustmq}/kubernetes
packages=(kubernetes-helm=4 kubernetes-server=1.34 kubernetes-client=1.34 etcd=3)
[ "$(cat "$prefix/.installed" 2>/dev/null)" != "${packages[*]}" ] || exit 0

if ! command -v micromamba >/dev/null; then
  echo "This needs micromamba on the PATH, to install these packages from conda-forge: ${packages[*]}" >&2
  exit 1
fi
rm -rf "$prefix"
micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "${packages[@]}"
echo "${packages[*]}" >"$prefix/.installed"
